package sim

import "slices"

// faultEffects counts what one entry of Scenario.Faults does.
type faultEffects struct {
	occurrences *Effect
	servers     *Effect // nil unless an occurrence can affect only some of its servers
	emptied     *Effect // nil unless disks are to be emptied
}

func (r *runner) newFaultEffects(i int, f Fault) *faultEffects {
	reason := "the selected servers were missing or down"
	switch f.Kind {
	case FaultPartition, faultReject, FaultBridge, FaultCut, FaultScramble:
		reason = "the selected servers were missing, or the ring had too few servers"
	case FaultRollback:
		reason = "the server was missing or down, or the guarantees do not cover its rollback"
	case faultCorrupt:
		reason = "the server was missing or had no records, or the block still waited for a crash or start"
	}
	if f.needsData() && !r.s.hasData() {
		reason = "the servers store no keys"
	}
	e := &faultEffects{occurrences: r.newEffect("faults", i, f.Kind, reason)}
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

// needsData reports whether the fault affects only servers that store keys.
func (f Fault) needsData() bool {
	return f.Kind == FaultDisk || f.Kind == FaultFull || f.Kind == FaultLate
}

// occur counts an occurrence as due. It returns a function to call for each server that the occurrence affects.
func (e *faultEffects) occur(servers int) (hit func()) {
	e.occurrences.due(1)
	if e.servers != nil {
		e.servers.due(servers)
	}
	first := true
	return func() {
		if first {
			first = false
			e.occurrences.realize()
		}
		if e.servers != nil {
			e.servers.realize()
		}
	}
}

// immediateHits returns how many of its selected servers a fault affects when it begins, or 1 for an effective fault
// that selects none.
func (r *runner) immediateHits(f Fault, hosts []*Host) int {
	hits := len(slices.DeleteFunc(slices.Clone(hosts), func(h *Host) bool {
		needsProcess := f.Kind == FaultCrash || f.Kind == FaultPause
		return r.goneForGood(h.Number()) || needsProcess && r.hosts[h.Number()].phase == phaseAway
	}))
	if !f.selects() {
		hits = 1
	}
	effective := !f.needsData() || r.s.hasData()
	switch f.Kind {
	case FaultRollback, faultCorrupt: // these take effect later
		effective = false
	case FaultPartition, faultReject:
		effective = len(r.remaining()) > hits
	case FaultBridge:
		effective = len(r.remaining()) > hits+1
	case FaultCut:
		effective = hits > 1 || !f.selects() && len(r.remaining()) > 1
	case FaultScramble:
		effective = r.oracle.Len() > 1
	}
	if !effective {
		return 0
	}
	return hits
}
