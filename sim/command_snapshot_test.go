package sim_test

import (
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/sim"
)

// Under every kind of fault, each snapshot that succeeds is a state that the ring had.
func TestSnapshotsUnderFaults(t *testing.T) {
	skipUnderRace(t)
	seeds, taken := testtier.Pick(1, 20), 0
	for seed := range seeds {
		s := shippedScenario(t, "commands")
		s.Seed = uint64(seed + 1)
		s.Workload = append(s.Workload, sim.Workload{Op: sim.OpCounter, Rate: 20, Keys: 6}, sim.Workload{Op: "snapshot", Rate: 0.4, Keys: 1})
		runScenario(t, s, sim.Observer{End: func(op *sim.Operation) {
			if op.Kind == "snapshot" && op.Outcome == sim.Done {
				taken++
			}
		}})
	}
	if taken < seeds {
		t.Errorf("%d snapshots succeeded, want at least %d", taken, seeds)
	}
}
