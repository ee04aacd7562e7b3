package classic

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync"
)

// message is one line of the answer to POST /build.
type message struct {
	ID          string          `json:"id,omitempty"`
	Stream      string          `json:"stream,omitempty"`
	Status      string          `json:"status,omitempty"`
	Progress    *progressDetail `json:"progressDetail,omitempty"`
	Aux         any             `json:"aux,omitempty"`
	ErrorDetail *errorDetail    `json:"errorDetail,omitempty"`
	Error       string          `json:"error,omitempty"` // the same, for clients older than errorDetail
}

// progressDetail is how many bytes of a layer are here.
type progressDetail struct {
	Current int64 `json:"current"`
	Total   int64 `json:"total"`
}

type errorDetail struct {
	Code    int    `json:"code,omitempty"` // exit code of the RUN that ended the build
	Message string `json:"message"`
}

// stream writes the answer, each message at once: people watch it. With quiet
// the text is kept until an error wants to be understood.
type stream struct {
	w     http.ResponseWriter
	quiet bool

	mu    sync.Mutex
	begun bool            // guarded by mu
	kept  strings.Builder // guarded by mu
}

// text writes lines, each in a message of its own, as clients look for theirs at the beginning of one.
func (s *stream) text(text string) {
	if s.quiet {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.kept.WriteString(text)
		return
	}
	for line := range strings.Lines(text) {
		s.send(message{Stream: line})
	}
}

// progress sends what is of no use later.
func (s *stream) progress(m message) {
	if !s.quiet {
		s.send(m)
	}
}

func (s *stream) send(m message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.begun {
		s.begun = true
		s.w.Header().Set("Content-Type", "application/json")
		s.w.WriteHeader(http.StatusOK)
	}
	_ = json.NewEncoder(s.w).Encode(m) // a client that went away ends the request's context
	_ = http.NewResponseController(s.w).Flush()
}

// fail ends the answer with err: as its status where nothing was written yet.
func (s *stream) fail(err error) {
	text, code := explain(err)
	s.mu.Lock()
	begun, kept := s.begun, s.kept.String()
	s.mu.Unlock()
	if !begun && kept == "" && code == 0 {
		writeError(s.w, err)
		return
	}
	s.quiet = false
	s.text(kept)
	s.send(message{Error: text, ErrorDetail: &errorDetail{Code: code, Message: text}})
}

// writeError answers a request that did not begin.
func writeError(w http.ResponseWriter, err error) {
	text, _ := explain(err)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(statusOf(err))
	_ = json.NewEncoder(w).Encode(map[string]string{"message": text}) // as above
}
