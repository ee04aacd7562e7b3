package node

import (
	"context"
	"fmt"
	"net/http"

	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// portsPath asks a node which host ports are in use.
const portsPath = "/cluster/v1/ports"

// maxPorts bounds the ports in one request.
const maxPorts = 4096

// portsRequest lists the ports to check.
type portsRequest struct {
	Ports []stack.Port `json:"ports"`
}

type portsResponse struct {
	Taken []string `json:"taken,omitempty"` // one message for each port in use
}

// nodePorts implements deploy.NodePorts.
type nodePorts struct{ ms *membership }

// PortsTaken asks one node, which may be this one.
func (p nodePorts) PortsTaken(ctx context.Context, node string, ports []stack.Port) ([]string, error) {
	if node == p.ms.node {
		return p.ms.portsTaken(ports), nil
	}
	var a portsResponse
	if err := post(ctx, p.ms.port.HTTPClient(node), "http://"+node+portsPath, portsRequest{ports}, &a); err != nil {
		return nil, fmt.Errorf("ask node %s for its ports: %w", node, err)
	}
	return a.Taken, nil
}

func (ms *membership) portsTaken(ports []stack.Port) []string {
	if ms.n.cfg.PortsTaken == nil {
		return nil
	}
	return ms.n.cfg.PortsTaken(ports)
}

// handlePorts serves portsPath, to managers only.
func (ms *membership) handlePorts(w http.ResponseWriter, r *http.Request) {
	peer, _ := port.PeerOf(r)
	if !ms.isManager(peer) {
		writeError(w, http.StatusForbidden, errorResponse{Message: "only a manager asks for a node's ports: " + runtime.ErrForbidden.Error()})
		return
	}
	var req portsRequest
	if !readRequest(w, r, &req) {
		return
	}
	if len(req.Ports) > maxPorts {
		writeError(w, http.StatusBadRequest, errorResponse{Message: fmt.Sprintf("%d ports in one question", len(req.Ports))})
		return
	}
	writeResponse(w, portsResponse{ms.portsTaken(req.Ports)})
}
