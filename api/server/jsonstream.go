package server

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"

	"github.com/dhow-project/dhow/api"
)

// jsonStream is a response of one JSON value per line. The headers go out with the
// first line, so an earlier error still gets its own HTTP status. It is safe for
// concurrent use. The handler must call finish.
type jsonStream struct {
	w http.ResponseWriter

	mu  sync.Mutex
	out *coalescer    // guarded by mu; nil until the headers are sent
	enc *json.Encoder // guarded by mu; writes to out
}

// begin sends the headers now, for a stream whose first line may be a long way off.
func (s *jsonStream) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beginLocked()
}

func (s *jsonStream) beginLocked() {
	if s.out != nil {
		return
	}
	s.w.Header().Set("Content-Type", "application/jsonl")
	s.out = newCoalescer(s.w)
	s.enc = json.NewEncoder(s.out)
	s.enc.SetEscapeHTML(false)
}

func (s *jsonStream) send(v any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beginLocked()
	return s.enc.Encode(v)
}

// notify is send for callers that cannot return an error. A write fails only when
// the client has gone, and that also cancels the request.
func (s *jsonStream) notify(v any) { _ = s.send(v) }

func (s *jsonStream) missing(m api.Missing) { s.notify(api.StreamStatus{Missing: &m}) }

// finish ends the response with the handler's result. Once the headers are out,
// an error becomes the line last(err) and then cuts the connection, so that even
// a client that ignores the lines sees a failure.
func (s *jsonStream) finish(ctx context.Context, err error, last func(error) any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.out == nil && ctx.Err() == nil {
		return err
	}
	s.beginLocked()
	if err != nil && ctx.Err() == nil {
		_ = s.enc.Encode(last(err)) // the connection is cut either way
	}
	if s.out.Close() != nil || err != nil {
		panic(http.ErrAbortHandler)
	}
	return nil
}

func streamFailure(err error) any { return api.StreamStatus{Failed: wordsOf(err)} }
