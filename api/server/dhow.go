package server

import (
	"net/http"
	"strings"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/cluster/deploy"
	"github.com/dhow-project/dhow/stack"
)

func (s *server) dhowRoutes() {
	s.handle("GET /dhow/v1/system", s.system)
	s.onVolume("POST /dhow/v1/containers", s.createFromSpec) // on the node of its volumes
	s.handle("POST /dhow/v1/containers/place", s.placeContainer)
	s.onLeader("GET /dhow/v1/stacks", read, s.listStacks)
	s.onLeader("GET /dhow/v1/stacks/{name}", read, s.getStack)
	s.handle("PUT /dhow/v1/stacks/{name}", s.withPins(s.leading(again, s.withManager(s.applyStack))))
	s.handle("PUT /dhow/v1/stacks/{name}/needs", s.withPins(s.leading(again, s.withManager(s.applyNeeds))))
	s.onLeader("DELETE /dhow/v1/stacks/{name}", again, s.removeStack)
	s.handle("GET /dhow/v1/stacks/{name}/watch", s.watchStack)
	s.onLeader("POST /dhow/v1/stacks/{name}/control", again, s.controlStack)
	s.onLeader("POST /dhow/v1/stacks/{name}/scale", again, s.scaleStack)
	s.onLeader("POST /dhow/v1/stacks/{name}/copies", again, s.copyImages)
	s.historyRoutes()
	s.backupRoutes()
}

// createFromSpec makes a container from dhow's own noun, for one-off runs of a service.
func (s *server) createFromSpec(w http.ResponseWriter, r *http.Request) error {
	var req api.CreateRequest
	if err := readJSON(w, r, &req); err != nil {
		return err
	}
	err := s.fillFiles(&req.Spec)
	if ref := r.Header.Get(api.NodeHeader); ref != "" && s.Cluster != nil && !forwarded(r) && !s.isSelf(ref) {
		return s.createThere(w, r, ref, req) // what could not be filled here is there, or the error is met again
	}
	if err != nil {
		return err
	}
	if err := s.allHere(r, &req.Spec); err != nil {
		return err
	}
	id, warnings, err := s.Engine.Create(r.Context(), r.URL.Query().Get("name"), req.Spec)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusCreated, api.CreateResponse{ID: id, Warnings: warnings})
	return nil
}

// createThere makes a container on another node. Secrets go along: a worker has none.
func (s *server) createThere(w http.ResponseWriter, r *http.Request, ref string, req api.CreateRequest) error {
	p, err := s.peer(ref)
	if err != nil {
		return err
	}
	r2, err := withBody(r, req)
	if err != nil {
		return err
	}
	return s.pass(w, r2, p.ID, passing{})
}

func (s *server) listStacks(w http.ResponseWriter, _ *http.Request, m Manager) error {
	out := []api.StackStatus{}
	for _, st := range m.Stacks() {
		out = append(out, s.toStackStatus(&st))
	}
	return ok(w, out)
}

func (s *server) getStack(w http.ResponseWriter, r *http.Request, m Manager) error {
	st, err := m.Stack(r.PathValue("name"))
	if err != nil {
		return err
	}
	return ok(w, s.toStackStatus(&st))
}

func (s *server) toStackStatus(st *stack.Status) api.StackStatus {
	out := *st
	out.Services, out.Tasks = list(st.Services), list(st.Tasks)
	out.Nodes = s.nodesOf(st.Tasks)
	out.Several = out.Nodes != nil
	return out
}

// nodesOf are the nodes of some tasks, in a cluster of several.
func (s *server) nodesOf(tasks []stack.Task) map[string]api.StackNode {
	if s.Cluster == nil {
		return nil
	}
	peers := s.Cluster.Peers()
	if len(peers) == 0 {
		return nil
	}
	used := map[string]bool{}
	for i := range tasks {
		used[tasks[i].Node] = true
	}
	out := map[string]api.StackNode{}
	if self := s.Cluster.Self(); used[self] {
		out[self] = api.StackNode{Hostname: s.Facts.Hostname}
	}
	for _, p := range peers {
		if used[p.ID] {
			out[p.ID] = api.StackNode{Hostname: p.Hostname, Down: p.Down}
		}
	}
	return out
}

func (s *server) removeStack(w http.ResponseWriter, r *http.Request, m Manager) error {
	opt := deploy.RemoveOptions{Volumes: flag(r, "volumes")}
	if names := r.URL.Query().Get("services"); names != "" {
		opt.Services = strings.Split(names, ",")
	}
	if text := r.URL.Query().Get("grace"); text != "" {
		grace, err := time.ParseDuration(text)
		if err != nil || grace < 0 {
			return invalid("grace: %q is not a duration such as 5s", text)
		}
		opt.Grace = &grace
	}
	return noContent(w, m.RemoveStack(r.Context(), r.PathValue("name"), opt))
}

func (s *server) controlStack(w http.ResponseWriter, r *http.Request, m Manager) error {
	var req api.ControlRequest
	if err := readJSON(w, r, &req); err != nil {
		return err
	}
	switch req.Action {
	case stack.ActionStart, stack.ActionStop, stack.ActionRestart, stack.ActionPause, stack.ActionUnpause, stack.ActionRemove:
	default:
		return invalid("action: unknown action %q", req.Action)
	}
	return noContent(w, m.Control(r.Context(), r.PathValue("name"), req.Action, deploy.ControlOptions{Services: req.Services, Volumes: req.Volumes, Grace: req.Grace}))
}

func (s *server) copyImages(w http.ResponseWriter, r *http.Request, _ Manager) error {
	done, err := s.Node.CopyImages(r.Context(), r.PathValue("name"))
	if err != nil {
		return err
	}
	return ok(w, api.CopiesResponse{Done: done})
}

func (s *server) scaleStack(w http.ResponseWriter, r *http.Request, m Manager) error {
	var req api.ScaleRequest
	if err := readJSON(w, r, &req); err != nil {
		return err
	}
	return noContent(w, m.Scale(r.Context(), r.PathValue("name"), req.Counts))
}
