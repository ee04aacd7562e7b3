package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dhow-project/dhow/cluster"
)

func TestWorkerDoesNotWaitForAFullManagerToLead(t *testing.T) {
	f := newFleet(t, 3)
	s := &server{Config: Config{Cluster: f.nodes[2], Node: fakeNode{}}}
	s.Outage = func(context.Context) cluster.Outage { return cluster.Outage{ReadOnly: true} }
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/nodes", nil)
	f.lead("")
	if s.readOnly(r) {
		t.Error("it asks although there are two managers")
	}
	f.mark(f.removed, "node2")
	if !s.readOnly(r) {
		t.Error("it waits for a leader")
	}
	f.lead("node1")
	if s.readOnly(r) {
		t.Error("it asks although it has a leader")
	}
}
