package probe

import "slices"

// survey holds the paths to all neighbours that responded in one round.
type survey []path

func (s survey) failed() bool { return slices.ContainsFunc(s, path.failed) }

// hears reports whether any node reaches this one.
func (s survey) hears(c Check) bool {
	return slices.ContainsFunc(s, func(p path) bool { return p.in[c] == passed })
}

// reaches reports whether this node reaches any other.
func (s survey) reaches(c Check) bool {
	return slices.ContainsFunc(s, func(p path) bool { return p.out[c] == passed })
}

// worksWithOthers lists the checks that fail with a node but pass with another one. A
// survey from before the failure lists nothing, so it cannot shift the blame.
func (s survey) worksWithOthers(node string) (in, out []Check) {
	i := slices.IndexFunc(s, func(p path) bool { return p.peer.ID == node })
	if i < 0 {
		return nil, nil
	}
	for _, c := range allChecks {
		if s[i].in[c].failed() && s.hears(c) {
			in = append(in, c)
		}
		if s[i].out[c].failed() && s.reaches(c) {
			out = append(out, c)
		}
	}
	return in, out
}

// fault is a check that fails in one direction.
type fault struct {
	check    Check
	outbound bool
}

// blame returns the faults that this node must report, each with the nodes at the other
// end. Both ends see a broken path, and the first rule that applies picks one of them:
//
//  1. the sender, if its own kernel refuses the packet;
//  2. the receiver, if no node reaches it;
//  3. the sender, if it reaches no node;
//  4. the receiver, because most firewalls filter what comes in.
func (s survey) blame() map[fault][]Node {
	faults := map[fault][]Node{}
	for _, c := range allChecks {
		in, out := fault{check: c}, fault{check: c, outbound: true}
		for _, p := range s {
			if p.in[c] == lost && (!s.hears(c) || slices.Contains(p.reachesOthers, c)) {
				faults[in] = append(faults[in], p.peer)
			}
			if p.out[c] == denied || p.out[c] == lost && !s.reaches(c) && slices.Contains(p.hearsOthers, c) {
				faults[out] = append(faults[out], p.peer)
			}
		}
		if c == TunnelMTU && faults[in] != nil { // both directions have one remedy
			delete(faults, out)
		}
	}
	return faults
}
