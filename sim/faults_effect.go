package sim

import (
	"cmp"
	"slices"
)

// faultEffects counts what one entry of Scenario.Faults does.
type faultEffects struct {
	r           *runner
	fault       Fault
	occurrences *Effect
	servers     *Effect // nil unless an occurrence can affect only some of its servers
	emptied     *Effect // nil unless disks are to be emptied
}

func (r *runner) newFaultEffects(i int, f Fault) *faultEffects {
	reason := cmp.Or(f.kind().missed, "the selected servers were missing or down")
	if f.kind().needsData && !r.s.hasData() {
		reason = "the servers store no keys"
	}
	e := &faultEffects{r: r, fault: f, occurrences: r.newEffect("faults", i, f.Kind, reason)}
	if f.Every > 0 {
		e.occurrences.expect(float64(until(f.Until, r.s.Duration)-f.At)/float64(f.Every), 1)
	}
	if f.selects() && max(f.Count, len(f.Nodes)) != 1 {
		e.servers = r.newEffect("faults", i, "affected servers", reason)
	}
	if f.Return == ReturnEmpty {
		e.emptied = r.newEffect("faults", i, "emptied disks", "a key would have lost its quorum for good")
	}
	return e
}

// occur counts an occurrence as due. It returns a function to call for each server that the occurrence affects.
func (e *faultEffects) occur(servers int) (hit func()) {
	e.occurrences.due(1)
	if e.servers != nil {
		e.servers.due(servers)
	}
	first, began := true, e.r.w.Now()
	return func() {
		if first {
			first = false
			e.occurrences.realize()
			e.r.addFaultEpisode(e.fault, began)
		}
		if e.servers != nil {
			e.servers.realize()
		}
	}
}

// immediateHits returns how many of its selected servers a fault affects when it begins, or 1 for an effective fault
// that selects none.
func (r *runner) immediateHits(f Fault, hosts []*Host) int {
	kind := f.kind()
	hits := len(slices.DeleteFunc(slices.Clone(hosts), func(h *Host) bool {
		return r.goneForGood(h.Number()) || kind.needsProcess && r.hosts[h.Number()].phase == phaseAway
	}))
	if !f.selects() {
		hits = 1
	}
	tooFew := kind.spares > 0 && len(r.remaining()) < hits+kind.spares
	if tooFew || kind.deferred || kind.needsData && !r.s.hasData() || kind.effective != nil && !kind.effective(r, f, hits) {
		return 0
	}
	return hits
}
