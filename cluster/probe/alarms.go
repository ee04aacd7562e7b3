package probe

import (
	"maps"
	"slices"
)

// confirmations is the number of surveys in a row that raise, reword or clear an alarm.
const confirmations = 3

// alarms debounces the findings of surveys, because the managers store every change.
type alarms struct {
	raised  map[fault]string
	pending map[fault]int // surveys in a row that have contradicted raised
}

// update takes the findings of a survey, and returns the alarms that changed.
func (a *alarms) update(found map[fault]string) (raised, cleared []string) {
	all := maps.Clone(a.raised)
	maps.Copy(all, found)
	pending := map[fault]int{}
	for f := range all {
		switch {
		case found[f] == a.raised[f]:
		case a.pending[f]+1 < confirmations:
			pending[f] = a.pending[f] + 1
		case found[f] == "":
			cleared = append(cleared, a.raised[f])
			delete(a.raised, f)
		default:
			raised = append(raised, found[f])
			a.raised[f] = found[f]
		}
	}
	a.pending = pending
	return raised, cleared
}

func (a *alarms) list() []string { return slices.Sorted(maps.Values(a.raised)) }
