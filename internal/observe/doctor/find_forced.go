package doctor

import (
	"fmt"
	"slices"
)

// forcedElections reports all recent forced elections in one finding, however many servers have left.
func forcedElections(x *exam) []Finding {
	var all []ForcedElection
	var at []*Process
	for _, p := range x.members {
		if len(p.Forced) > 0 {
			all, at = append(all, p.Forced...), append(at, p)
		}
	}
	if len(all) == 0 {
		return nil
	}
	var share, empty float64
	for _, e := range all {
		share, empty = share+e.Share, empty+e.EmptyShare
	}
	last := slices.MaxFunc(all, func(a, b ForcedElection) int { return int(a.At - b.At) })
	f := Finding{
		What: fmt.Sprintf("%s may have lost writes to %s", count(len(all), "forced election"), part(share)),
		Why:  fmt.Sprintf("--forget-dead or an operator gave up on a majority of the replicas, most recently %s ago", about(max(x.At.Sub(last.At), 0))),
		Do:   []Step{{Text: fmt.Sprintf("write the affected keys again if you need them; each election is in the log of %s", names(at))}},
	}
	if empty > 0 {
		f.What += fmt.Sprintf("; %s started empty", part(empty))
	}
	if len(last.Missed) > 0 {
		f.Why += " (" + list(last.Missed) + ")"
	}
	return []Finding{f}
}

// setAside reports the servers that have returned after a forced election.
func setAside(x *exam) (found []Finding) {
	for _, p := range x.members {
		if p.SetAside == 0 {
			continue
		}
		found = append(found, Finding{
			Process: p.ID, Addr: p.Addr,
			What: fmt.Sprintf("%s has set %s aside", p.Addr, count(int(p.SetAside), "record")),
			Why:  "the ring continued without this server's replicas, and does not merge their records",
			Do: []Step{
				p.chord("export the records if you need them", fmt.Sprintf("export set-aside-%.8s.jsonl --set-aside", p.ID)),
				p.chord("then discard them to free their space", "recover --discard-set-aside"),
			},
		})
	}
	return found
}
