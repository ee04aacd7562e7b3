package consensus

import (
	"encoding/json"
	"errors"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// report is what two managers tell each other about their disks, in both directions
// of one call.
type report struct {
	Node        string            `json:"node"`
	Generations map[string]uint64 `json:"generations"`
	Term        uint64            `json:"term"`
	Last        position          `json:"last"`
	Led         bool              `json:"led,omitempty"`      // the sender knows a leader
	Reverted    bool              `json:"reverted,omitempty"` // the sender abstains
	Newest      bool              `json:"newest,omitempty"`   // see newest

	Purpose purpose `json:"purpose,omitempty"` // of a request
	Sample  sample  `json:"sample,omitzero"`   // in the answer to wantSample, and in hasDiverged

	received time.Time
}

type purpose string

const (
	routine     purpose = ""
	stopping    purpose = "stopping" // the receiver raises its generation before it answers
	wantSample  purpose = "sample"   // a leader is about to replicate to the receiver
	hasDiverged purpose = "diverged" // the sample contradicts the leader's log
)

// position is the end of a log.
type position struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// before is Raft's order of logs by how up to date they are.
func (p position) before(q position) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}

// lastPosition returns the end of r's log or snapshot. Raft exports the term only as text.
func lastPosition(r *raft.Raft) position {
	stats := r.Stats()
	number := func(key string) uint64 {
		n, _ := strconv.ParseUint(stats[key], 10, 64) // raft has formatted it
		return n
	}
	entry := position{number("last_log_term"), number("last_log_index")}
	snap := position{number("last_snapshot_term"), number("last_snapshot_index")}
	if entry.Index < snap.Index {
		return snap
	}
	return entry
}

// newest reports whether all other voters have answered, have no leader, and have no
// newer log. Electing this manager then loses nothing that still exists, so even
// reverted managers may do it.
func newest(own position, others []string, heard map[string]report) bool {
	for _, id := range others {
		if r, ok := heard[id]; !ok || r.Led || own.before(r.Last) {
			return false
		}
	}
	return true
}

// reportProtocol marks a RequestVote call as the envelope of a report. Raft's transport
// has no calls for applications. This one shares its connections and authorization,
// and an older release refuses the version before it looks at anything else.
const reportProtocol raft.ProtocolVersion = 1000

var errNoReports = errors.New("the manager runs a release without reports")

// exchange sends a report and returns the other manager's.
func (t *transport) exchange(id string, own report) (report, error) {
	data, err := json.Marshal(own)
	if err != nil {
		return report{}, err
	}
	req := raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: reportProtocol, Addr: data}}
	var resp raft.RequestVoteResponse
	err = redial(func() error {
		err := t.NetworkTransport.RequestVote(raft.ServerID(id), raft.ServerAddress(id), &req, &resp)
		if err != nil && err.Error() == raft.ErrUnsupportedProtocol.Error() { // it arrives as text
			return errNoReports
		}
		return err
	})
	if err != nil {
		return report{}, err
	}
	var theirs report
	err = json.Unmarshal(resp.Addr, &theirs)
	return theirs, err
}

// serveReport is the other end of exchange.
func serveReport(rpc raft.RPC, req *raft.RequestVoteRequest, answer func(report) report) {
	var theirs report
	if err := json.Unmarshal(req.Addr, &theirs); err != nil {
		rpc.Respond(nil, err)
		return
	}
	data, err := json.Marshal(answer(theirs))
	rpc.Respond(&raft.RequestVoteResponse{RPCHeader: raft.RPCHeader{Addr: data}}, err)
}
