package dns

import "strings"

// forward returns the resolvers for a name. Those of the longest domain that
// it lies in, of the client's networks before the node's own; known tells
// whether there is one. Otherwise the client's own; none: the node's.
func (s *Server) forward(name string, a client) (servers []string, known bool) {
	inside := !a.outside()
	for rest := name; rest != ""; {
		for _, h := range a.all {
			if to := h.zone.now.Load().Forward[rest]; to != nil {
				return to, true
			}
		}
		// The node's resolvers are outside, so containers that have only internal networks may not use them.
		if to := s.domains[rest]; to != nil && !inside {
			return to, true
		}
		_, rest, _ = strings.Cut(rest, ".")
	}
	return a.servers(), false
}

func foldDomains(in map[string][]string) map[string][]string {
	out := make(map[string][]string, len(in))
	for domain, servers := range in {
		if len(servers) > 0 {
			out[fold(domain)] = servers
		}
	}
	return out
}
