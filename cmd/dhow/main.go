package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// version is set by the linker.
var version = "dev"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, newApp(), os.Args[1:])
	stop()
	os.Exit(code)
}

// run executes one command line and returns the exit code: 0 success, 1 the
// command did not succeed, 2 it was used wrongly, 130 interrupted, and what the
// process returned for exec, run and wait.
func run(ctx context.Context, a *app, args []string) int {
	cmd := newRoot(a)
	cmd.SetArgs(args)
	cmd.SetIn(a.in)
	cmd.SetErr(a.err)
	return a.exitCode(ctx, cmd.ExecuteContext(ctx))
}
