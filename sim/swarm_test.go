package sim_test

import (
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/sim"
)

func standard(t testing.TB) sim.Scenario {
	t.Helper()
	s, err := sim.ReadScenario("scenarios/standard-faults.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Every seed draws a valid scenario, whose text is the same scenario, and always the same one; what is drawn differs.
func TestSwarm(t *testing.T) {
	skipUnderQuickRace(t)
	base := standard(t)
	text := string(base.YAML())
	headers := make(map[string]bool)
	kinds := make(map[string]int)
	shapes := make(map[[2]int]bool) // servers and virtual nodes
	seeds := testtier.Pick(100, 300)
	for seed := range uint64(seeds) {
		s := sim.Swarm(base, seed)
		if err := s.Validate(); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, s.YAML())
		}
		if again := sim.Swarm(base, seed); !reflect.DeepEqual(again, s) {
			t.Fatalf("seed %d draws different scenarios:\n%s\n%s", seed, s.Header(), again.Header())
		}
		headers[s.Header()] = true
		shapes[[2]int{s.Nodes, s.VNodes}] = true
		for _, f := range s.Faults {
			kinds[f.Kind]++
		}
		if seed >= 20 && !testtier.Full() {
			continue // writing and parsing YAML is slow
		}
		read, err := sim.ParseScenario("swarm.yaml", s.YAML())
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if got, want := read.Header(), s.Header(); got != want {
			t.Errorf("seed %d: its text reads as\n%s, want\n%s", seed, got, want)
		}
	}
	if len(headers) != seeds {
		t.Errorf("%d seeds draw %d scenarios", seeds, len(headers))
	}
	for _, f := range base.Faults {
		if n := kinds[f.Kind]; n == 0 {
			t.Errorf("no seed has a fault of kind %s", f.Kind)
		}
	}
	for _, kind := range []string{sim.FaultCut, sim.FaultBridge, sim.FaultMute, sim.FaultDeaf} {
		if kinds[kind] == 0 {
			t.Errorf("no seed has a fault of kind %s", kind)
		}
	}
	for _, vnodes := range []int{1, 2, 8} {
		if !shapes[[2]int{3, vnodes}] {
			t.Errorf("no seed has three servers with %d virtual nodes", vnodes)
		}
	}
	if got := string(base.YAML()); got != text {
		t.Errorf("the scenario that was drawn from has changed:\n%s", got)
	}
}

// Variants of a scenario with sessions are valid. Some write an older format, although they have no Redis commands.
func TestSwarmOfSessions(t *testing.T) {
	base, downgraded := shippedScenario(t, "churn-data"), false
	for seed := range uint64(20) {
		s := sim.Swarm(base, seed)
		if err := s.Validate(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		downgraded = downgraded || slices.ContainsFunc(s.Faults, func(f sim.Fault) bool { return f.Kind == "downgrade" })
	}
	if !downgraded {
		t.Error("no variant has a downgrade")
	}
}

// A scenario that expects every reply crashes one server at a time, and so must its variants.
func TestSwarmKeepsCrashesApart(t *testing.T) {
	base := shippedScenario(t, "failover")
	for seed := range uint64(50) {
		var ended time.Duration
		for _, f := range sim.Swarm(base, seed).Faults {
			if f.Kind != sim.FaultCrash {
				continue
			}
			if f.At < ended {
				t.Fatalf("seed %d: a server crashes at %v, but the previous one is down until %v", seed, f.At, ended)
			}
			ended = f.At + f.For
		}
	}
}

func TestSwarmOfEveryShippedScenario(t *testing.T) {
	testtier.FullOnly(t)
	paths, err := filepath.Glob("scenarios/*.yaml")
	if err != nil || len(paths) == 0 {
		t.Fatal("found no scenarios:", err)
	}
	for _, path := range paths {
		base := shippedScenario(t, strings.TrimSuffix(filepath.Base(path), ".yaml"))
		for seed := uint64(910000); seed < 910100; seed++ {
			if err := sim.Swarm(base, seed).Validate(); err != nil {
				t.Errorf("%s, seed %d: %v", path, seed, err)
				break
			}
		}
	}
}
