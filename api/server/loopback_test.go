package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/api"
)

func TestLoopbackTellsACompleteResponseFromACutOne(t *testing.T) {
	for want, end := range map[error]func(context.CancelFunc){
		nil:                 func(context.CancelFunc) {},
		io.ErrUnexpectedEOF: func(context.CancelFunc) { panic(http.ErrAbortHandler) },
		context.Canceled:    func(cancel context.CancelFunc) { cancel() },
	} {
		ctx, cancel := context.WithCancel(t.Context())
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://d/", nil)
		resp, _ := loopbackTransport{http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, "text")
			end(cancel)
		})}.RoundTrip(req)
		if body, err := io.ReadAll(resp.Body); string(body) != "text" || !errors.Is(err, want) {
			t.Errorf("got %q and %v, want %v", body, err, want)
		}
		resp.Body.Close()
		cancel()
	}
}

func TestLoopbackRoutesCheckTheirRequests(t *testing.T) {
	w := newWorld(t)
	applied(t, w.stacks, "shop", "/")
	for path, status := range map[string]int{
		"stacks/shop/logs":                  200,
		"stacks/none/logs?follow=1":         404,
		"stacks/shop/logs?services=none":    404,
		"stacks/shop/logs?tail=-1":          400,
		"stacks/shop/logs?since=noon":       400,
		"stacks/shop/logs?follow=1&until=5": 400,
		"stacks/shop/logs?untilStopped=1":   400,
		"stacks/none/ready":                 404,
		"stacks/a%2Fb/ready":                400,
		"stacks/shop/ready?goal=happy":      400,
		"stacks/shop/ready?services=none":   404,
		"stacks/none/wait":                  404,
		"stacks/none/wait?goal=gone":        200,
		"stacks/shop/wait?timeout=5":        400,
		"stacks/shop/wait?revision=last":    400,
		"stacks/shop/wait?revision=9":       404,
		"events?since=9&until=5":            400,
		`events?filters={"colour":["red"]}`: 400,
	} {
		w.get(t, "/dhow/v1/"+path, status, nil)
	}
}

func TestReadyWithGoalGone(t *testing.T) {
	w := newWorld(t)
	applied(t, w.stacks, "shop", "/")
	for path, want := range map[string]bool{
		"none/ready?goal=gone":               true,
		"shop/ready?goal=gone":               false,
		"shop/ready?goal=gone&services=none": true,
	} {
		var got api.Readiness
		w.get(t, "/dhow/v1/stacks/"+path, 200, &got)
		if got.Ready != want {
			t.Errorf("%s: %+v", path, got)
		}
	}
}

func TestLoopbackStreamsEndWithTheirClient(t *testing.T) {
	w := newWorld(t)
	applied(t, w.stacks, "shop", "/")
	w.stacks.mu.Lock()
	st := w.stacks.all["shop"]
	st.Services = append(st.Services, api.ServiceStatus{Name: "web", Wanted: 1}) // never ready
	w.stacks.all["shop"] = st
	w.stacks.mu.Unlock()
	for _, path := range []string{"stacks/shop/logs?follow=1", "stacks/shop/wait", "events"} {
		resp, err := w.client().Get("http://d/dhow/v1/" + path)
		if err != nil {
			t.Fatal(err)
		}
		awaitGoroutine(t, "server.loopbackTransport.serve", true)
		resp.Body.Close()
		for _, function := range []string{"server.loopbackTransport.serve", "onLoopback", "api/follow.", "api/rollout."} {
			awaitGoroutine(t, function, false)
		}
	}
}

// awaitGoroutine waits until some goroutine is in a function, or until none is.
func awaitGoroutine(t *testing.T, function string, want bool) {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		var stacks strings.Builder
		pprof.Lookup("goroutine").WriteTo(&stacks, 1)
		if strings.Contains(stacks.String(), function) == want {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("a goroutine in %s: want %v\n%s", function, want, &stacks)
		}
	}
}
