package server

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/stack"
)

// The server asks for the manager on every request, so it follows promotion and demotion.
func TestTheServerUsesTheCurrentManager(t *testing.T) {
	node := &fakeNode{}
	h := New(Config{Node: node})
	get := func(status int, text string) {
		t.Helper()
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/dhow/v1/stacks", nil))
		if w.Code != status || !strings.Contains(w.Body.String(), text) {
			t.Errorf("%d %s, want %d with %q", w.Code, w.Body, status, text)
		}
	}
	for _, name := range []string{"shop", "blog"} {
		node.manager = nil
		get(http.StatusServiceUnavailable, "this node is a worker")
		stacks := newFakeStacks()
		stacks.all[name] = stack.Status{Stack: stack.Stack{Name: name}}
		node.manager = fakeManager{sharedStacks: &sharedStacks{fakeStacks: stacks}}
		get(http.StatusOK, name)
	}
}
