package dispatch

import (
	"context"
	"errors"

	"github.com/dhow-project/dhow/stack"
)

// Core is the leader's state as the dispatcher needs it. The dispatcher keeps
// what the methods return, so Core must not change it afterwards.
type Core interface {
	// Changed is closed at the next change of the state.
	Changed() <-chan struct{}
	// Index returns the index of the last change. No earlier read has seen a later one.
	Index() uint64
	// Touched summarises the changes after an index. Later reads include them.
	Touched(since uint64) Touched
	// Assignments returns all tasks of a node, with what it needs to run them.
	Assignments(node string) []stack.Assignment
	// View returns what all nodes know of the cluster.
	View() View
	// Topics names the directories that a node needs: the networks of its
	// containers, and "" for published ports. They change only when Touched
	// names the node.
	Topics(node string) []string
	// Directory returns the given keys of a topic, or all for nil. A key that
	// the result lacks has been deleted.
	Directory(topic string, keys []string) *stack.Directory
	// Verify returns nil if this manager was the leader at some moment after the call.
	Verify(ctx context.Context) error
	// Replaced reports whether a node belongs to another machine than the given one.
	Replaced(node string, m stack.Machine) bool
	// Hello stores a node's description, at the start of a session and after a change.
	Hello(ctx context.Context, node string, d Description) error
	// Report stores task statuses. It ignores those of other nodes' tasks.
	Report(ctx context.Context, node string, reports []stack.TaskReport) error
}

// ErrRefused marks an error of Hello that a retry cannot fix.
var ErrRefused = errors.New("refused")

// Touched says which records some changes of the state may have affected.
type Touched struct {
	Index  uint64              // of the last change
	All    bool                // anything may have changed
	View   bool                // View may answer differently
	Nodes  map[string][]string // task IDs by node; nil: all its tasks
	Topics map[string][]string // keys by topic; nil: the whole directory
}

// View is what every node knows of the cluster.
type View struct {
	Cluster  string          `json:"cluster,omitempty"` // ID
	Roots    string          `json:"roots,omitempty"`   // digest of the trusted roots
	Keys     [][]byte        `json:"keys,omitempty"`    // of gossip, the first encrypts
	Workers  string          `json:"workers,omitempty"` // what workers may ask of other nodes: "none"; "": all
	Port     int             `json:"port,omitempty"`    // UDP, of VXLAN; 0: the default
	Nodes    []Node          `json:"nodes,omitempty"`   // by ID
	Networks []stack.Network `json:"networks,omitempty"`
	Restored []Restored      `json:"restored,omitempty"` // volumes, by name
}

// Restored is a volume whose content was brought to a node from a backup or an
// archive, while others have an older one of the same name.
type Restored struct {
	Name  string   `json:"name"`
	Node  string   `json:"node"`
	Time  int64    `json:"time"`            // Unix nanoseconds
	Stale []string `json:"stale,omitempty"` // IDs of nodes that may have an outdated volume of this name
	ID    string   `json:"id,omitempty"`    // of the outdated volume; empty: any that was created before Time
}

// Node is a node as the others know it.
type Node struct {
	ID       string     `json:"id"`
	Hostname string     `json:"hostname,omitempty"`
	Addr     string     `json:"addr,omitempty"`   // host:port of its cluster port
	Gossip   string     `json:"gossip,omitempty"` // host:port of its gossip
	Role     stack.Role `json:"role,omitempty"`
	Down     bool       `json:"down,omitempty"`
	Key      string     `json:"key,omitempty"`      // as stack.Node has it
	DataAddr string     `json:"dataAddr,omitempty"` // as stack.Node has it
	Number   int        `json:"number,omitempty"`
	MTU      int        `json:"mtu,omitempty"`
	Addrs    []string   `json:"addrs,omitempty"`
}

// Node returns one of the view's nodes.
func (v View) Node(id string) (Node, bool) {
	for _, n := range v.Nodes {
		if n.ID == id {
			return n, true
		}
	}
	return Node{}, false
}

// Managers are the IDs of the view's managers.
func (v View) Managers() []string {
	var out []string
	for _, n := range v.Nodes {
		if n.Role == stack.RoleManager {
			out = append(out, n.ID)
		}
	}
	return out
}

// Description is a node's own account of its machine.
type Description struct {
	Node    stack.Node `json:"node"`              // the leader ignores the fields that managers own
	Images  []string   `json:"images,omitempty"`  // IDs and digests of the images it has, sorted
	Volumes []string   `json:"volumes,omitempty"` // names of the volumes it has, sorted

	Disk *stack.Disk `json:"disk,omitempty"` // nil from older releases
}
