package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/runtime"
)

// onLoopback registers a route that is built from other routes. Its handler calls
// them through a client of this server, so forwarding, leader changes and
// authorisation work exactly as they do for the command line.
func (s *server) onLoopback(pattern string, h func(http.ResponseWriter, *http.Request, *client.Client) error) {
	self := client.WithTransport(loopbackTransport{s})
	s.handle(pattern, func(w http.ResponseWriter, r *http.Request) error {
		if forwarded(r) { // its inner requests could not be forwarded again, and would see one node only
			return invalid("%s covers all nodes: send it without naming a node", r.URL.Path)
		}
		return keepStatus(h(w, r, self))
	})
}

// sentinels is the inverse of statusOf.
var sentinels = map[int]error{
	http.StatusBadRequest:         runtime.ErrInvalid,
	http.StatusForbidden:          runtime.ErrForbidden,
	http.StatusNotFound:           runtime.ErrNotFound,
	http.StatusConflict:           runtime.ErrConflict,
	http.StatusNotImplemented:     errNotYet,
	http.StatusServiceUnavailable: runtime.ErrUnavailable,
}

// keepStatus gives the outer request the HTTP status of a failed inner request.
func keepStatus(err error) error {
	if kind := sentinels[client.StatusOf(err)]; kind != nil {
		return say(kind, "%v", err)
	}
	return err
}

// loopbackTransport is a transport that calls a handler in this process. The handler gets
// the caller's context, and its response streams through a pipe.
type loopbackTransport struct{ handler http.Handler }

func (l loopbackTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(r.Context())
	r = r.Clone(ctx)
	if r.Body == nil {
		r.Body = http.NoBody
	}
	pr, pw := io.Pipe()
	context.AfterFunc(ctx, func() { pw.CloseWithError(ctx.Err()) })
	w := &loopbackWriter{header: http.Header{}, body: pw, head: make(chan *http.Response, 1)}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer r.Body.Close()
		err := l.serve(w, r)
		w.WriteHeader(http.StatusOK)
		pw.CloseWithError(cmp.Or(ctx.Err(), err)) // a cancelled handler must not look complete
	}()
	resp := <-w.head
	resp.Body = loopbackBody{pr, cancel, done}
	return resp, nil
}

// serve turns an aborted response into the error that a cut connection gives.
func (l loopbackTransport) serve(w http.ResponseWriter, r *http.Request) (err error) {
	defer func() {
		p := recover()
		if cause, _ := p.(error); errors.Is(cause, http.ErrAbortHandler) {
			err = io.ErrUnexpectedEOF
		} else if p != nil {
			panic(p)
		}
	}()
	l.handler.ServeHTTP(w, r)
	return nil
}

type loopbackWriter struct {
	header http.Header
	body   io.Writer
	head   chan *http.Response // receives the status and headers once
	sent   bool
}

func (w *loopbackWriter) Header() http.Header { return w.header }
func (w *loopbackWriter) Flush()              { w.WriteHeader(http.StatusOK) } // the pipe has no buffer

func (w *loopbackWriter) WriteHeader(status int) {
	if !w.sent {
		w.sent = true
		w.head <- &http.Response{StatusCode: status, Header: w.header.Clone(), ContentLength: -1}
	}
}

func (w *loopbackWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(p)
}

type loopbackBody struct {
	io.Reader
	cancel context.CancelFunc
	done   <-chan struct{}
}

// Close cancels the handler and waits for it to return.
func (b loopbackBody) Close() error {
	b.cancel()
	<-b.done
	return nil
}
