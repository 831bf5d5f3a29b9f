package sim

import (
	"slices"
	"time"
)

// returnFaults draws faults in which servers return with old or empty disks. A scenario gets them only if its servers
// crash repeatedly anyway, and its settings promise that data survives the loss of a disk. They would suspend
// Checks.Serves for much of a run, so a scenario with that check does not get them.
func returnFaults(s *Scenario) (added []Fault) {
	i := slices.IndexFunc(s.Faults, func(f Fault) bool { return f.Kind == FaultCrash && f.Every > 0 })
	if i < 0 || !s.Checks.Data || s.Checks.Serves > 0 || s.Node.Replicas < 3 || !s.linearizable() || s.Disk.SyncInterval > 0 {
		return nil
	}
	r, model := NewRand(s.Seed, "swarm-return", 0), s.Faults[i]
	period := max(s.Duration/4, time.Second)
	for _, f := range []Fault{
		{Kind: FaultRollback, For: min(3*s.Node.TombstoneGrace/2, period), Count: 1},
		{Kind: FaultCrash, For: model.For, Count: 1, Return: ReturnEmpty},
		{Kind: FaultRolling, For: period / 8, Return: ReturnEmpty},
	} {
		f.At, f.Every, f.Until, f.For = model.At, period, model.Until, max(stretched(r, f.For), time.Second)
		if r.chance(1.0 / 3) {
			added = append(added, f)
		}
	}
	return added
}

// corruptions gives corrupt disks to half of the variants of a scenario that checks its data after it has healed. Keys
// may be unavailable until then, so a scenario that demands replies does not get them.
func corruptions(s *Scenario) []Fault {
	r := NewRand(s.Seed, "swarm-corrupt", 0)
	bears := s.Checks.Data && s.Heal > 0 && s.Checks.Serves == 0 && !s.Checks.Replies && s.linearizable()
	if !bears || s.hasFault(faultCorrupt) || r.chance(0.5) {
		return nil
	}
	return []Fault{{Kind: faultCorrupt, Every: max(stretched(r, s.Duration/10), time.Second), Count: 1}}
}
