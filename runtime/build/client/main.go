package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/api"
)

// Main reads an api.BuildOrder from the standard input and writes an
// api.BuildResult to the standard output.
func Main([]string) int {
	logrus.SetOutput(io.Discard) // of BuildKit's code: it is no part of what a build says
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	whenOrphaned(stop)

	var order api.BuildOrder
	var result api.BuildResult
	err := json.NewDecoder(os.Stdin).Decode(&order)
	if err != nil {
		err = fmt.Errorf("read the order of a build: %w", err)
	} else {
		result.Images, err = Solve(ctx, order, os.Stderr)
	}
	if err != nil {
		result.Error = err.Error()
	}
	out := json.NewEncoder(os.Stdout)
	out.SetEscapeHTML(false) // people read it as well
	if err := out.Encode(result); err != nil || result.Error != "" {
		return 1
	}
	return 0
}

// whenOrphaned calls f when the parent process has ended. The kernel also sends the
// signal when only the parent's forking thread ends, so the parent's ID decides.
func whenOrphaned(f func()) {
	parent, signals := os.Getppid(), make(chan os.Signal, 1)
	signal.Notify(signals, unix.SIGUSR1)
	_ = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGUSR1), 0, 0, 0)
	go func() {
		for os.Getppid() == parent {
			<-signals
		}
		f()
	}()
}
