package dispatch

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/dhow-project/dhow/stack"
)

// protocol is the version of the messages. A peer with another version is
// refused. Unknown fields are ignored, so an addition needs no new version and
// nodes can be upgraded one at a time.
const protocol = 1

// fromClient is one message of a node; exactly one field is set.
type fromClient struct {
	Hello    *hello       `json:"hello,omitempty"` // the first one, and only the first
	Beat     *heartbeat   `json:"beat,omitempty"`
	Report   *report      `json:"report,omitempty"`
	Describe *Description `json:"describe,omitempty"`
}

// hello opens a session and says which records the node already has.
type hello struct {
	Protocol    int               `json:"protocol"`
	Description Description       `json:"description"`
	Boot        string            `json:"boot,omitempty"`    // see leaseHolder
	Lost        string            `json:"lost,omitempty"`    // the leader that the node lost contact with
	Tasks       map[string]uint64 `json:"tasks,omitempty"`   // checksums by task ID
	Specs       []string          `json:"specs,omitempty"`   // references
	Buckets     digest            `json:"buckets,omitempty"` // of the cluster table; empty: send all
	Topics      map[string]digest `json:"topics,omitempty"`  // of each directory; empty: send all
}

type heartbeat struct {
	Seq uint64 `json:"seq"`
}

type report struct {
	Seq     uint64  `json:"seq"`
	Reports reports `json:"reports"`
}

// reports stops decoding at maxReports. Otherwise a message of empty elements
// would take many times its size in memory before it is refused.
type reports []stack.TaskReport

func (l *reports) UnmarshalJSON(data []byte) error {
	d := json.NewDecoder(bytes.NewReader(data))
	*l = nil
	switch t, err := d.Token(); {
	case err != nil || t == nil:
		return err
	case t != json.Delim('['):
		return errors.New("the statuses of a report are no list")
	}
	for d.More() {
		if len(*l) == maxReports {
			return fmt.Errorf("more than %d statuses in a report", maxReports)
		}
		var r stack.TaskReport
		if err := d.Decode(&r); err != nil {
			return err
		}
		*l = append(*l, r)
	}
	return nil
}

// fromServer is one message of the leader; exactly one field is set.
type fromServer struct {
	Welcome  *welcome  `json:"welcome,omitempty"` // the first one
	Ack      *ack      `json:"ack,omitempty"`
	Reported *reported `json:"reported,omitempty"`
	Update   *update   `json:"update,omitempty"`
	Bye      *bye      `json:"bye,omitempty"` // the last one
}

type welcome struct {
	Protocol int     `json:"protocol"`
	Terms    Terms   `json:"terms"`
	Sole     *uint64 `json:"sole,omitempty"` // see ServerConfig.Sole
}

// ack grants a lease from the moment the heartbeat was sent.
type ack struct {
	Seq      uint64 `json:"seq"`
	Terms    Terms  `json:"terms"`
	Withheld bool   `json:"withheld,omitempty"` // no lease yet, because another boot of the node holds it
	Time     int64  `json:"time,omitempty"`     // the leader's clock, Unix nanoseconds; 0 from older versions
}

// reported answers a report.
type reported struct {
	Seq   uint64 `json:"seq"`
	Error string `json:"error,omitempty"`
}

// bye refuses or ends a session.
type bye struct {
	Leader string `json:"leader,omitempty"` // where to connect instead; "": unknown
	Reason string `json:"reason,omitempty"`
	Clone  bool   `json:"clone,omitempty"` // this machine must stop acting as the node
}

// update carries a batch, or a part of a large one.
type update struct {
	Index        uint64          `json:"index"`          // of the state
	More         bool            `json:"more,omitempty"` // another part follows
	Specs        []*spec         `json:"specs,omitempty"`
	Tasks        []*taskValue    `json:"tasks,omitempty"`
	DeletedTasks []string        `json:"gone,omitempty"`
	DeletedSpecs []string        `json:"drop,omitempty"`
	Cluster      *wireDelta      `json:"board,omitempty"`
	Directories  []wireDirectory `json:"topics,omitempty"`
}

type wireDirectory struct {
	Topic   string     `json:"topic"`
	Drop    bool       `json:"end,omitempty"`
	Buckets int        `json:"of,omitempty"` // that Delta.Cleared refers to
	Delta   *wireDelta `json:"news,omitempty"`
}

type wireDelta struct {
	Cleared []int         `json:"clear,omitempty"` // bucket numbers
	Put     []*wireRecord `json:"items,omitempty"`
	Deleted []string      `json:"gone,omitempty"`
}

type wireRecord struct {
	Key  string          `json:"key"`
	Sum  uint64          `json:"sum"`
	Data json.RawMessage `json:"data"`
}
