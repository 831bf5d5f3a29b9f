package sim_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

func TestPresetProvidesDefaults(t *testing.T) {
	// The value 16 is also the default without a preset, and precedes the preset in the text.
	s := parse(t, "node: {successors: 16}\npreset: paper\n")
	if c := s.Node; c.Successors != 16 || !c.PlainLookups || c.StabilizeInterval != 30*time.Second {
		t.Errorf("got %+v, want the preset with 16 successors", c)
	}
	if again := parse(t, string(s.YAML())); !reflect.DeepEqual(again, s) || strings.Contains(string(s.YAML()), "plain") {
		t.Errorf("the scenario does not survive as\n%s", s.YAML())
	}
	for text, want := range map[string]string{
		"preset: papers": `preset: the value is "papers", but must be one of: default, paper, chordd`,
		"preset: paper\nnode: {finger-candidates: 4}": "node.finger-candidates: the value must be at most 1",
	} {
		if _, err := sim.ParseScenario("test.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestChorddPresetAndPeerToPeer(t *testing.T) {
	for text, want := range map[string]string{
		"preset: chordd": "8 slot true 16; 3 2m0s 0s",
		"vnodes: 1\ngossip: {on: false}\npreset: chordd":     "1 slot false 16; 3 2m0s 0s",
		"preset: chordd\nnode: {peer-to-peer: true}":         "8 slot true 16; 5 0s 10s",
		"node: {replicas: 3, peer-to-peer: true, grace: 1s}": "1  false 1; 3 1s 10s",
	} {
		s := parse(t, text)
		c := s.Node
		got := fmt.Sprintf("%v %v %v %v; %v %v %v", s.VNodes, s.Placement, s.Gossip.On, c.FingerCandidates, c.Replicas, c.Grace, c.ForgetDead)
		if got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
		if again := parse(t, string(s.YAML())); !reflect.DeepEqual(again, s) {
			t.Errorf("%q does not survive as\n%s", text, s.YAML())
		}
	}
}

// A crashed node is returned until its predecessor's next round, which is half an interval later on average.
func TestPaperFailuresFollowTheory(t *testing.T) {
	testtier.FullOnly(t)
	const nodes, crashes = 60, 0.05
	for i, interval := range []time.Duration{15 * time.Second, time.Minute} {
		s := parse(t, fmt.Sprintf(`
preset: paper
nodes: %d
duration: 1h
node: {successors: 8, stabilize-interval: %v}
churn: [{kind: poisson, crashes: %v, off: {mean: 10s}, return: new}]
workload: [{op: lookup, rate: 2, style: %s}]
`, nodes, interval, crashes, []string{"recursive", "iterative"}[i]))
		l := runScenario(t, s, sim.Observer{}).Totals.Lookups
		got, want := float64(l.Wrong+l.Failed)/float64(l.Done()), crashes*interval.Seconds()/(2*nodes)
		if got < want/1.5 || got > want*1.5 {
			t.Errorf("stabilizing every %v: %.4f of the lookups failed, want about %.4f", interval, got, want)
		}
	}
}

// After a crash, the ring of the preset stays broken until a timer fires, however many lookups run into the gap.
func TestPaperRepairsOnlyByTimer(t *testing.T) {
	for _, c := range []struct {
		plain bool
		stale int
	}{{true, 1}, {false, 0}} {
		res := runScenario(t, parse(t, fmt.Sprintf(`
preset: paper
nodes: 30
duration: 1m
node: {successors: 4, stabilize-interval: 1h, plain-lookups: false, plain-maintenance: %v}
faults: [{kind: crash, at: 1s, count: 1}]
workload: [{op: lookup, rate: 20}]
`, c.plain)), sim.Observer{})
		changed := res.Stats.Requests[sim.MethodChanged].Messages
		if res.Ring.Nodes != 29 || res.Ring.Stale != c.stale || (changed == 0) != c.plain {
			t.Errorf("plain-maintenance %v: %d of %d nodes have a wrong successor after %d notifications, want %d of 29",
				c.plain, res.Ring.Stale, res.Ring.Nodes, changed, c.stale)
		}
	}
}

// In a ring at rest, the preset's traffic does not fall with time, and the workload's lookups are not maintenance.
func TestPaperMaintenanceIsConstant(t *testing.T) {
	testtier.FullOnly(t)
	var rates []float64
	for _, text := range []string{
		"duration: 10m",
		"duration: 40m\nwarmup: 30m",
		"duration: 10m\nwarmup: 1m\nworkload: [{op: lookup, rate: 5}, {op: lookup, rate: 5, style: recursive}]",
		"duration: 10m\nnode: {fix-fingers-interval: 10h}",
	} {
		total := runScenario(t, parse(t, "preset: paper\nnodes: 60\n"+text), sim.Observer{}).Totals
		rates = append(rates, float64(total.Sent.Messages-total.Lookups.Sent.Messages)/total.NodeSeconds)
	}
	// One RPC per round of stabilization, and one lookup of at least one RPC per finger update.
	const round = 2.0 / 30
	for i, want := range []float64{max(rates[0], 2*round), rates[0], rates[0], round} {
		if rates[i] < 0.9*want || rates[i] > 1.1*want {
			t.Errorf("case %d: %.4f messages per server per second, want about %.4f", i, rates[i], want)
		}
	}
}

func TestRules(t *testing.T) {
	s := parse(t, "nodes: 60\nduration: 20s\nnode: {successors: 4}\nnetwork: {latency: {model: constant, mean: 5ms}}\nworkload: [{op: lookup, rate: 10}]")
	run := func(rules *ring.Rules) (*sim.Result, error) {
		return sim.Run(t.Context(), s, sim.Observer{Prepare: func(o *sim.Options) { o.Rules = rules }})
	}
	finger := func(f func(start, end ring.ID) ring.ID) *ring.Rules {
		return &ring.Rules{Finger: func(_ ring.Ref, start, end ring.ID) ring.ID { return f(start, end) }}
	}
	hop := func(f func(n int) int) *ring.Rules {
		return &ring.Rules{NextHop: func(_ ring.Ref, _ ring.ID, nodes []ring.Ref) int { return f(len(nodes)) }}
	}
	usual := runScenario(t, s, sim.Observer{})
	for _, c := range []struct {
		name  string
		rules *ring.Rules
		same  bool
		err   string
	}{
		{"Chord's finger rule", finger(func(start, _ ring.ID) ring.ID { return start }), true, ""},
		{"Chord's next-hop rule", hop(func(int) int { return 0 }), true, ""},
		{"the end of the interval", finger(func(_, end ring.ID) ring.ID { return end.Prev() }), false, ""},
		{"the smallest step", hop(func(n int) int { return n - 1 }), false, ""},
		{"beyond the interval", finger(func(_, end ring.ID) ring.ID { return end }), false, "outside the interval"},
		{"no candidate", hop(func(n int) int { return n }), false, "returned the index"},
	} {
		res, err := run(c.rules)
		var panicked *sim.PanicError
		switch l := res.Totals.Lookups; {
		case c.err != "":
			if !errors.As(err, &panicked) || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s: got %v, want a panic with %q", c.name, err, c.err)
			}
		case err != nil || l.Right == 0 || l.Right != l.Done() || (res.Checksum == usual.Checksum) != c.same:
			t.Errorf("%s: %v; %d of %d lookups are correct; checksum %x, usually %x", c.name, err, l.Right, l.Done(), res.Checksum, usual.Checksum)
		}
	}
}
