package build

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"
)

// networkServer provides sandboxes to the builder: PUT /ID opens one, DELETE /ID closes it.
type networkServer struct {
	networks Networks
	mu       sync.Mutex
	open     map[string]bool // guarded by mu
}

func newNetworkServer(n Networks) *networkServer {
	return &networkServer{networks: n, open: map[string]bool{}}
}

func (s *networkServer) serve(ctx context.Context, l net.Listener) {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /{id}", func(w http.ResponseWriter, r *http.Request) {
		id := r.PathValue("id")
		s.mu.Lock()
		s.open[id] = true
		s.mu.Unlock()
		sb, err := s.networks.Open(r.Context(), id)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		_ = json.NewEncoder(w).Encode(sb) // fails only if the builder died, and then closeAll runs
	})
	mux.HandleFunc("DELETE /{id}", func(w http.ResponseWriter, r *http.Request) {
		if err := s.close(r.PathValue("id")); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	srv := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	stop := context.AfterFunc(ctx, func() { _ = srv.Close() })
	defer stop()
	_ = srv.Serve(l) // ends with ctx
}

func (s *networkServer) close(id string) error {
	if err := s.networks.Close(context.Background(), id); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, id)
	return nil
}

// closeAll closes the sandboxes that an exited builder left open.
func (s *networkServer) closeAll() error {
	s.mu.Lock()
	left := make([]string, 0, len(s.open))
	for id := range s.open {
		left = append(left, id)
	}
	s.mu.Unlock()
	var errs []error
	for _, id := range left {
		errs = append(errs, s.close(id))
	}
	return errors.Join(errs...)
}
