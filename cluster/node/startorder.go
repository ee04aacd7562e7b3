package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"golang.org/x/sync/singleflight"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/cluster/startorder"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

const (
	mayStartPath = "/cluster/v1/may-start" // a node asks the leader about a service
	statusesPath = "/cluster/v1/statuses"  // the leader asks a node about a stack
)

// startRequest is the request of both routes.
type startRequest struct {
	Stack   string `json:"stack"`
	Service string `json:"service,omitempty"`
}

// startOrder carries the requests of package startorder between nodes.
type startOrder struct {
	ms       *membership
	verdicts singleflight.Group // all replicas of a service ask the same question
}

// StartGate returns the gate for the agent of the current membership.
func (n *Node) StartGate() *startorder.Gate {
	ms := n.current()
	o := &startOrder{ms: ms}
	return startorder.NewGate(startorder.GateConfig{
		Ask: o.ask, Statuses: o.statuses, Log: n.log,
		Assignments: func() []stack.Assignment { return ms.client.Assignments(ms.node) },
	})
}

// handleStartOrder adds the two routes to mux.
func handleStartOrder(mux *http.ServeMux, ms *membership) {
	o := &startOrder{ms: ms}
	mux.HandleFunc("POST "+mayStartPath, func(w http.ResponseWriter, r *http.Request) { serveAsLeader(ms, w, r, o.judge) })
	mux.HandleFunc("POST "+statusesPath, o.handleStatuses)
}

// ask gets the verdict of the leader that this node has a session with.
func (o *startOrder) ask(ctx context.Context, stackName, service string) (v startorder.Verdict, err error) {
	req, leader := startRequest{stackName, service}, o.ms.client.Leader()
	if m := o.ms.currentManager(); m != nil && leader == o.ms.node {
		return o.judge(ctx, m, req)
	}
	if leader == "" {
		return v, runtime.ErrUnavailable
	}
	err = o.post(ctx, leader, mayStartPath, req, &v)
	return v, err
}

// judge runs on the leader.
func (o *startOrder) judge(ctx context.Context, m *cluster.Manager, req startRequest) (startorder.Verdict, error) {
	v, err, _ := o.verdicts.Do(req.Stack+"/"+req.Service, func() (any, error) {
		st, err := m.StackWithNodes(req.Stack)
		if err != nil {
			return startorder.Verdict{}, err
		}
		// Other callers share the result, so it must not end with this request.
		return startorder.Judge(context.WithoutCancel(ctx), st, req.Service, o.probe(req.Stack)), nil
	})
	return v.(startorder.Verdict), err
}

func (o *startOrder) probe(stackName string) startorder.Probe {
	return func(ctx context.Context, node string) (live startorder.Statuses, err error) {
		if node == o.ms.node {
			return o.statuses(ctx, stackName)
		}
		err = o.post(ctx, node, statusesPath, startRequest{Stack: stackName}, &live)
		return live, err
	}
}

// post returns errors.ErrUnsupported if the node does not know the route.
func (o *startOrder) post(ctx context.Context, node, path string, req startRequest, resp any) error {
	err := post(ctx, o.ms.port.HTTPClient(node), "http://"+node+path, req, resp)
	if errors.Is(err, runtime.ErrNotFound) {
		return errors.ErrUnsupported
	}
	return err
}

// statuses reads this node's containers. The port opens before they are loaded.
func (o *startOrder) statuses(ctx context.Context, stackName string) (startorder.Statuses, error) {
	select {
	case <-o.ms.dispatchClient().Ready():
		return o.ms.n.cfg.Statuses(ctx, stackName)
	default:
		return nil, fmt.Errorf("this node is starting: %w", runtime.ErrUnavailable)
	}
}

// handleStatuses serves statusesPath, to managers only.
func (o *startOrder) handleStatuses(w http.ResponseWriter, r *http.Request) {
	peer, _ := port.PeerOf(r)
	if !o.ms.isManager(peer) {
		writeError(w, http.StatusForbidden, errorResponse{Message: "only a manager may ask for the statuses of tasks"})
		return
	}
	var req startRequest
	if !readRequest(w, r, &req) {
		return
	}
	live, err := o.statuses(r.Context(), req.Stack)
	if err != nil {
		writeError(w, status(err), errorResponse{Message: err.Error()})
		return
	}
	writeResponse(w, live)
}
