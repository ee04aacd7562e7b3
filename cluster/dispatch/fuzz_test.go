package dispatch

import (
	"encoding/json"
	"reflect"
	"testing"
)

func addSeeds[T any](f *testing.F, messages []T) {
	for _, m := range messages {
		data, err := json.Marshal(m)
		must(f, err)
		f.Add(data)
	}
}

// FuzzFromClient checks that a node's message is refused or within bounds.
func FuzzFromClient(f *testing.F) {
	addSeeds(f, []fromClient{
		{Hello: &hello{Protocol: protocol, Tasks: map[string]uint64{"t": 1}, Specs: []string{"a"}, Buckets: make(digest, maxBuckets), Topics: map[string]digest{"": {1, 2}, "net": nil}, Description: Description{Images: []string{"i"}}}},
		{Beat: &heartbeat{1}}, {Report: &report{1, running(2)}}, {Describe: &Description{Volumes: []string{"v"}}},
	})
	f.Fuzz(func(t *testing.T, data []byte) {
		var m fromClient
		if (codec{}).Unmarshal(data, &m) != nil {
			return
		}
		if m.check(true) == nil {
			p, err := newPublisher(sampleCore(), newSpecCache())
			must(t, err)
			b, index, err := p.subscribe("n", m.Hello).next()
			const sampleTables = 5
			if err != nil || len(b) > len(m.Hello.Topics)+sampleTables || len(b.encode(index, partSize)) == 0 {
				t.Errorf("%d deltas, %v", len(b), err)
			}
		}
		if m.check(false) == nil && m.Report != nil {
			list, _ := m.Report.usable()
			for _, r := range list {
				if r.Task == "" || len(r.Status.Message) > maxMessageText {
					t.Errorf("accepted: %+v", r)
				}
			}
		}
	})
}

// FuzzFromServer checks that an update is applied completely or not at all.
func FuzzFromServer(f *testing.F) {
	addSeeds(f, []fromServer{
		{Update: newLink(f, sampleCore(), newReplica()).parts()[0]},
		{Ack: &ack{Seq: 1, Terms: DefaultTerms(1)}}, {Bye: &bye{Leader: "x"}}, {Welcome: &welcome{Protocol: protocol, Terms: DefaultTerms(5)}},
	})
	f.Add([]byte(`{"update":{"topics":[{"topic":"net","of":4,"news":{"clear":[0,3],"gone":["endpoint/t"],"items":[{"key":"service/a/b","data":{"service":"a/b"}}]}},{"topic":"x","end":true}]}}`))
	f.Add([]byte(`{"update":{"gone":["t1"],"tasks":[{"task":{"id":"t"},"service":"unknown"}]}}`))
	f.Add([]byte(`{"update":{"board":{"items":[null]}}}`))
	f.Add([]byte(`{"update":{"specs":[null],"tasks":[null]}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var m fromServer
		if (codec{}).Unmarshal(data, &m) != nil || m.check(false) != nil || m.Update == nil {
			return
		}
		c := NewClient(ClientConfig{Node: "n"})
		newLink(t, sampleCore(), c.replica).sync()
		before, _ := c.replica.snapshot()
		m.Update.More = false
		s := idleSession(c)
		err := s.handle(&m)
		after, _ := c.replica.snapshot()
		if s.synced != (err == nil) || err != nil && !reflect.DeepEqual(before, after) {
			t.Errorf("applied: %v, error: %v", s.synced, err)
		}
	})
}
