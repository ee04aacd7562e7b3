package cluster

import (
	"encoding/json"
	"testing"

	"github.com/dhow-project/dhow/stack"
)

// The API and the join protocol have each released their own encoding of a peer.
func TestPeersKeepBothEncodings(t *testing.T) {
	p := peer(&stack.Node{ID: "a", Hostname: "one", Addr: "10.0.0.1:2377", Gossip: "10.0.0.1:7946", Role: stack.RoleManager})
	for want, v := range map[string]any{
		`{"id":"a","hostname":"one","addr":"10.0.0.1:2377","role":"manager"}`:                                       p,
		`{"ID":"a","Hostname":"one","Addr":"10.0.0.1:2377","Gossip":"10.0.0.1:7946","Role":"manager","Down":false}`: Contact(p),
	} {
		if got, err := json.Marshal(v); err != nil || string(got) != want {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
	}
}
