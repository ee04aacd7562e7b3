package discovery

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"
)

func mustCodec(t *testing.T, secret string) codec {
	t.Helper()
	c, err := newCodec(Key([]byte(secret)))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestOnlyTheClusterReadsItsAnnouncements(t *testing.T) {
	ours, want := mustCodec(t, "ours"), Announcement{Node: "first-node", Addr: "192.0.2.1:2377", Manager: true, Seeking: true}
	packet, err := ours.encode(want)
	if got, ok := ours.decode(packet); err != nil || !ok || got != want {
		t.Fatalf("decoded %+v, %t, %v", got, ok, err)
	}
	if _, ok := mustCodec(t, "theirs").decode(packet); ok || bytes.Contains(packet, []byte(want.Node)) {
		t.Error("another cluster can read it")
	}
	for i := range packet {
		damaged := slices.Clone(packet)
		damaged[i] ^= 1
		for _, bad := range [][]byte{damaged, packet[:i]} {
			if _, ok := ours.decode(bad); ok {
				t.Errorf("accepted a packet that is changed or cut at byte %d", i)
			}
		}
	}
}

func TestBookKeepsTheNewestAddressesOfEachSource(t *testing.T) {
	var b Book
	if !b.Add("n", "192.0.2.9:1", Direct) || b.Add("n", "192.0.2.9:1", Direct) {
		t.Error("only the first Add is new")
	}
	for _, addr := range []string{"192.0.2.1:1", "192.0.2.2:1", "[fd00::3]:1", "", "name:1", "0.0.0.0:1", "224.0.0.1:1", "192.0.2.4:0"} {
		b.Add("n", addr, Relayed)
	}
	if got := fmt.Sprint(b.Addrs("n", Direct), b.Addrs("n", Relayed)); got != "[192.0.2.9:1] [[fd00::3]:1 192.0.2.2:1]" {
		t.Error(got)
	}
}

func TestBookIsBoundedAndForgets(t *testing.T) {
	var b Book
	for i := range maxNodes {
		b.Add(fmt.Sprint(i), "192.0.2.1:1", Direct)
	}
	if b.Add("late", "192.0.2.1:1", Direct) {
		t.Error("a full book grows")
	}
	b.nodes["0"] = entry{addrs: b.nodes["0"].addrs, expires: time.Now().Add(-time.Second)}
	if len(b.Addrs("0", Direct)) > 0 || !b.Add("late", "192.0.2.1:1", Direct) {
		t.Error("an expired node stays")
	}
}

func TestSearchesBackOffAndWaitOutAnElection(t *testing.T) {
	var p Pace
	for _, want := range [][]int64{{0, 1, 2, 4, 8, 16, 24}, {3, 4, 5, 7, 11, 19, 27}} {
		var got []int64
		for second := range int64(30) {
			if p.Due(time.Unix(second, 0), 4) {
				got = append(got, second)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("searches at %v, want %v", got, want)
		}
		p.Connected()
	}
}

func TestALargeClusterSpreadsItsSearches(t *testing.T) {
	nodes := make([]Pace, 10000)
	for second := range int64(30) {
		searches := 0
		for i := range nodes {
			if nodes[i].Due(time.Unix(second, 0), len(nodes)) {
				searches++
			}
		}
		if searches > 200 {
			t.Fatalf("%d searches in second %d", searches, second)
		}
	}
}
