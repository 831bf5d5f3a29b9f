package sim_test

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

func readScenario(t *testing.T, path string) sim.Scenario {
	t.Helper()
	s, err := sim.ReadScenario(path)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func servesActive(res *sim.Result) time.Duration {
	return res.Checked[slices.IndexFunc(res.Checked, func(c sim.Coverage) bool { return c.Check == sim.CoverServes })].Active
}

// Guarantee 29: during each kind of partial fault, keys are served through every server that reaches a majority.
func TestPartialFaults(t *testing.T) {
	skipUnderRace(t)
	files, err := filepath.Glob("testdata/mutants/partial/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("got %d files, %v", len(files), err)
	}
	for _, file := range files {
		s := readScenario(t, file)
		t.Run(s.Name, func(t *testing.T) {
			for s.Seed = range testtier.Pick[uint64](1, 6) {
				s.Gossip.On = s.Seed%2 == 1
				if active := servesActive(runScenario(t, s, sim.Observer{})); active < 6*time.Second {
					t.Errorf("seed %d: the check was active for %v, want all of the fault", s.Seed, active)
				}
			}
		})
	}
}

func TestPartialFaultsInRandomRings(t *testing.T) {
	skipUnderRace(t)
	base := readScenario(t, "shipped:partial-faults.yaml")
	if base.Node != node.DefaultConfig() || base.VNodes != 8 || !base.Gossip.On {
		t.Errorf("the scenario does not have the settings of chordd: %+v", base)
	}
	for seed := range testtier.Pick[uint64](1, 40) {
		s := sim.Swarm(base, seed)
		if _, err := sim.Run(t.Context(), s, sim.Observer{}); err != nil {
			t.Errorf("%s\n%v", s.Header(), err)
		}
	}
}

// The other fault scenarios also hold with the virtual nodes, successor lists, routing table and gossip of chordd.
func TestFaultScenariosWithServerDefaults(t *testing.T) {
	testtier.FullOnly(t)
	skipUnderRace(t)
	for _, name := range []string{"standard-faults", "every-fault", "commands", "reads", "failover", "partition", "power-cut", "small-rings"} {
		t.Run(name, func(t *testing.T) {
			s := readScenario(t, "shipped:"+name+".yaml")
			shortForms[name](&s)
			s.Node, s.VNodes, s.Gossip.On, s.Nodes = node.DefaultConfig(), 8, true, min(s.Nodes, 10)
			runScenario(t, s, sim.Observer{})
		})
	}
}

// Without bridges, the keys of one end of a cut link are unavailable through the other end.
func TestServesCheckFails(t *testing.T) {
	skipUnderRace(t)
	s := readScenario(t, "testdata/mutants/partial/bridge.yaml")
	s.Node.PlainMaintenance = true
	wantViolation(t, sim.CheckServes, s, sim.Observer{})
}

// One replica keeps promising newer ballots to a candidate that does not exist.
func TestBallotsCheckFails(t *testing.T) {
	skipUnderRace(t)
	s := readScenario(t, "testdata/mutants/partial/hang.yaml")
	s.Faults = nil
	wantViolation(t, sim.CheckBallots, s, sim.Observer{Start: func(w *sim.World) {
		h := w.Host(0)
		for i := range uint64(10) {
			w.At(time.Duration(i)*time.Second, func() {
				ballot := node.Ballot{Epoch: (i + 1) << 58}
				h.Go(func() { _, _ = h.Process().Grant(t.Context(), node.Member{}, ballot, []ring.Arc{ring.FullArc()}) })
			})
		}
	}})
}

func TestServesCheckIsSuspended(t *testing.T) {
	s := parse(t, "nodes: 3\nduration: 12s\nfaults: [{kind: loss, at: 3s, for: 5s, probability: 0.5}]\nchecks: {serves: 2500ms}\nnetwork: {latency: {model: constant, mean: 1ms}}")
	if got := servesActive(runScenario(t, s, sim.Observer{})); got != 7*time.Second {
		t.Errorf("the check was active for %v, want the 7s without loss", got)
	}
}
