package classic

import (
	"net/url"
	"strconv"
)

// Limits are what all steps of a build may use together. The zero value has none.
type Limits struct {
	Memory int64 // bytes
	Swap   int64 // of memory and swap together; 0: twice the memory, -1: no limit
	Shares int64 // of CPU time, 1024 being usual
	Period int64 // microseconds
	Quota  int64 // of CPU time in each period
	CPUs   string
	Nodes  string // of memory
}

// minMemory is Docker's.
const minMemory = 6 << 20

func (r *request) readLimits(q url.Values) error {
	l := &r.limits
	for key, into := range map[string]*int64{"memory": &l.Memory, "memswap": &l.Swap, "cpushares": &l.Shares, "cpuperiod": &l.Period, "cpuquota": &l.Quota} {
		v := q.Get(key)
		if v == "" {
			continue
		}
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < 0 && key != "memswap" {
			return badRequest("%s %q: want a number", key, v)
		}
		*into = n
	}
	l.CPUs, l.Nodes = q.Get("cpusetcpus"), q.Get("cpusetmems")
	switch {
	case l.Memory != 0 && l.Memory < minMemory:
		return badRequest("memory %d: the least is 6MB", l.Memory)
	case l.Swap > 0 && l.Swap < l.Memory:
		return badRequest("memswap %d is of memory and swap together: it cannot be less than memory, %d", l.Swap, l.Memory)
	case l.Swap != 0 && l.Memory == 0:
		return badRequest("memswap needs memory")
	}
	if l.Memory > 0 && l.Swap == 0 {
		l.Swap = 2 * l.Memory
	}
	return nil
}
