package stack

// Peer is a node as the other nodes know it. Workers know their peers too,
// although they have no copy of the replicated state.
type Peer struct {
	ID       string `json:"id"`
	Hostname string `json:"hostname"`
	Addr     string `json:"addr,omitempty"` // host:port of its cluster port
	Gossip   string `json:"-"`              // host:port of its gossip listener; the API does not show it
	Role     string `json:"role,omitempty"` // a Role; programs that use the API expect a plain string
	Down     bool   `json:"down,omitempty"`
	Self     bool   `json:"self,omitempty"` // the node that answers
}

// IsManager reports whether the peer has the manager role.
func (p Peer) IsManager() bool { return Role(p.Role) == RoleManager }
