package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/discovery"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// The leader's routes for certificate renewal and for leaving.
const (
	renewPath  = "/cluster/v1/renew"
	departPath = "/cluster/v1/depart"
)

// maxBodySize bounds a request or response from another node, in bytes.
const maxBodySize = 1 << 20

// errorResponse is the body of a failed request.
type errorResponse struct {
	Message string `json:"message"`
	Leader  string `json:"leader,omitempty"` // the node to retry on
	Addr    string `json:"addr,omitempty"`   // the leader's address
}

// renewRequest asks for a new certificate.
type renewRequest struct {
	CSR []byte `json:"csr"` // PEM
}

// handler routes the requests of other nodes.
func (ms *membership) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+port.RootPath, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/x-pem-file")
		w.Header().Set("Date", wallclock.Now().UTC().Format(http.TimeFormat))
		w.Write(ms.n.id.Roots()) //nolint:errcheck // the client has disconnected
	})
	mux.HandleFunc("POST "+port.JoinPath, func(w http.ResponseWriter, r *http.Request) {
		serveAsLeader(ms, w, r, func(ctx context.Context, m *cluster.Manager, resp cluster.Admission) (cluster.Certificates, error) {
			return m.Admit(ctx, resp)
		})
	})
	mux.HandleFunc("POST "+renewPath, func(w http.ResponseWriter, r *http.Request) {
		serveAsLeader(ms, w, r, func(ctx context.Context, m *cluster.Manager, req renewRequest) (cluster.Certificates, error) {
			p, _ := port.PeerOf(r)
			return m.Renew(ctx, p.Node, req.CSR)
		})
	})
	mux.HandleFunc("POST "+departPath, func(w http.ResponseWriter, r *http.Request) {
		serveAsLeader(ms, w, r, func(ctx context.Context, m *cluster.Manager, from stack.Machine) (struct{}, error) {
			p, _ := port.PeerOf(r)
			if m.Replaced(p.Node, from) {
				return struct{}{}, nil // the node stays, on its new machine
			}
			return struct{}{}, m.Depart(ctx, p.Node)
		})
	})
	mux.HandleFunc("POST "+port.MembershipPath, ms.handleStanding)
	mux.HandleFunc("POST "+holdersPath, func(w http.ResponseWriter, r *http.Request) {
		serveAsLeader(ms, w, r, func(_ context.Context, _ *cluster.Manager, req holders) (holders, error) {
			return holders{Nodes: ms.inventory.holders(req.Key)}, nil
		})
	})
	mux.HandleFunc("POST "+wantedPath, func(w http.ResponseWriter, r *http.Request) {
		serveAsLeader(ms, w, r, wantedImages)
	})
	mux.HandleFunc("POST "+progressPath, ms.handleProgress)
	mux.HandleFunc("POST "+fetchPath, ms.handleFetch)
	mux.HandleFunc("POST "+addressesPath, ms.locator.handleExchange)
	mux.HandleFunc("POST "+tokenPath, ms.handleToken)
	ms.handleAttachments(mux)
	handleStartOrder(mux, ms)
	mux.HandleFunc("POST "+portsPath, ms.handlePorts)
	mux.Handle("POST "+probePath, ms.probes)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		ms.n.mu.Lock()
		h := ms.n.handler
		ms.n.mu.Unlock()
		if h == nil {
			http.NotFound(w, r)
			return
		}
		h.ServeHTTP(w, r)
	})
	return mux
}

// serveAsLeader decodes a request and passes it to do if this node leads. Otherwise
// it redirects the client to the leader.
func serveAsLeader[Q, A any](ms *membership, w http.ResponseWriter, r *http.Request, do func(context.Context, *cluster.Manager, Q) (A, error)) {
	var req Q
	if !readRequest(w, r, &req) {
		return
	}
	m := ms.currentManager()
	if m == nil {
		writeError(w, http.StatusMisdirectedRequest, errorResponse{Message: "this node is a worker; ask a manager"})
		return
	}
	if !m.Leading() {
		ms.redirectToLeader(w, m)
		return
	}
	resp, err := do(r.Context(), m, req)
	switch {
	case err == nil:
		writeResponse(w, resp)
	case errors.Is(err, cluster.ErrNotLeader):
		ms.redirectToLeader(w, m)
	default:
		writeError(w, status(err), errorResponse{Message: err.Error()})
	}
}

// readRequest decodes the body into req. On failure it responds and returns false.
func readRequest(w http.ResponseWriter, r *http.Request, req any) bool {
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBodySize)).Decode(req); err != nil {
		writeError(w, http.StatusBadRequest, errorResponse{Message: "read the question: " + err.Error()})
		return false
	}
	return true
}

func writeResponse(w http.ResponseWriter, resp any) {
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(resp) //nolint:errcheck // the client has disconnected
}

func (ms *membership) redirectToLeader(w http.ResponseWriter, m *cluster.Manager) {
	ref := errorResponse{Message: "there is no leader at the moment", Leader: m.Leader()}
	if ref.Leader != "" {
		ref.Message = "this manager does not lead"
		ref.Addr, _ = ms.Addr(ref.Leader) // if unknown, the client looks it up
	}
	writeError(w, http.StatusMisdirectedRequest, ref)
}

func writeError(w http.ResponseWriter, code int, r errorResponse) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	json.NewEncoder(w).Encode(r) //nolint:errcheck // the client has disconnected
}

// status is the HTTP status of an error; sentinel is its inverse.
func status(err error) int {
	switch {
	case errors.Is(err, runtime.ErrInvalid):
		return http.StatusBadRequest
	case errors.Is(err, runtime.ErrForbidden):
		return http.StatusForbidden
	case errors.Is(err, runtime.ErrConflict):
		return http.StatusConflict
	case errors.Is(err, runtime.ErrNotFound):
		return http.StatusNotFound
	case errors.Is(err, runtime.ErrUnavailable), errors.Is(err, cluster.ErrInSwarm):
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

func sentinel(code int) error {
	switch code {
	case http.StatusBadRequest:
		return runtime.ErrInvalid
	case http.StatusForbidden:
		return runtime.ErrForbidden
	case http.StatusConflict:
		return runtime.ErrConflict
	case http.StatusNotFound:
		return runtime.ErrNotFound
	}
	return runtime.ErrUnavailable
}

// redirectError names the leader that a request should go to.
type redirectError struct{ errorResponse }

func (m *redirectError) Error() string { return m.Message }

// post sends one JSON request and decodes the response.
func post(ctx context.Context, c *http.Client, url string, req, resp any) error {
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	res, err := c.Do(r)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	data, err := io.ReadAll(io.LimitReader(res.Body, maxBodySize))
	if err != nil {
		return err
	}
	if res.StatusCode == http.StatusOK {
		return json.Unmarshal(data, resp)
	}
	ref := errorResponse{Message: res.Status}
	_ = json.Unmarshal(data, &ref) // the status says enough
	if res.StatusCode == http.StatusMisdirectedRequest {
		return &redirectError{ref}
	}
	return &statusError{res.StatusCode, ref.Message}
}

// statusError is an error response from another node.
type statusError struct {
	code int // HTTP status
	text string
}

func (d *statusError) Error() string { return sentinel(d.code).Error() + ": " + d.text }
func (d *statusError) Unwrap() error { return sentinel(d.code) }

// callLeader retries a request until the leader answers or ctx ends.
func (ms *membership) callLeader(ctx context.Context, path string, req, resp any) error {
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		err := ms.callLeaderOnce(ctx, path, req, resp)
		if err == nil || isPermanent(err) {
			return err
		}
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-time.After(pause):
		}
	}
}

// isPermanent reports whether a retry would fail in the same way.
func isPermanent(err error) bool {
	return errors.Is(err, runtime.ErrInvalid) || errors.Is(err, runtime.ErrForbidden) || errors.Is(err, runtime.ErrConflict)
}

// callLeaderOnce tries the known leader, then each manager, following redirects.
func (ms *membership) callLeaderOnce(ctx context.Context, path string, req, resp any) error {
	last := runtime.ErrUnavailable
	next, tried := ms.leader(), map[string]bool{}
	for _, id := range append([]string{next}, ms.managers()...) {
		for id != "" && !tried[id] {
			tried[id] = true
			err := post(ctx, ms.port.HTTPClient(id), "http://"+id+path, req, resp)
			if err == nil {
				return nil
			}
			last = err
			var other *redirectError
			if !errors.As(err, &other) {
				break
			}
			id = other.Leader
			ms.locator.learn(id, other.Addr, discovery.Relayed)
		}
	}
	return last
}

// leader returns the ID of the leader, or "" if it is unknown.
func (ms *membership) leader() string {
	if m := ms.currentManager(); m != nil {
		return m.Leader()
	}
	return ms.client.Leader()
}
