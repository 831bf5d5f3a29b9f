package sim_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/sim"
)

// A crash ends a pause. The end of that pause's fault neither prevents nor ends a later pause.
func TestPauseAfterCrash(t *testing.T) {
	s := parse(t, `
nodes: 3
duration: 8s
series: 1s
faults:
  - {kind: pause, nodes: [1], at: 500ms, for: 4s}
  - {kind: crash, nodes: [1], at: 1500ms, for: 1s}
  - {kind: pause, nodes: [1], at: 3500ms, for: 2s}
  - {kind: pause, nodes: [1], at: 6500ms, for: 1s}
`)
	var w *sim.World
	var got []bool
	runScenario(t, s, sim.Observer{Start: func(world *sim.World) { w = world }, Row: func(sim.Row) { got = append(got, w.Host(1).Paused()) }})
	if want := []bool{true, false, false, true, true, false, true, false}; !slices.Equal(got, want) {
		t.Errorf("paused after each second: got %v, want %v", got, want)
	}
}

// The end of a clock fault leaves the overlapping faults in effect, whether they began before or after it.
func TestOverlappingClockFaults(t *testing.T) {
	s := parse(t, `
nodes: 2
duration: 6s
series: 1s
faults:
  - {kind: clock, nodes: [1], at: 500ms, for: 4s, offset: 100ms, drift: 0.01}
  - {kind: clock, nodes: [1], at: 1500ms, for: 1s, offset: -50ms}
  - {kind: clock, nodes: [1], at: 3500ms, for: 2s, offset: 200ms}
`)
	var w *sim.World
	var got []int64
	runScenario(t, s, sim.Observer{Start: func(world *sim.World) { w = world }, Row: func(sim.Row) {
		got = append(got, w.Host(1).Now().Sub(w.Host(0).Now()).Round(time.Millisecond).Milliseconds())
	}})
	if want := []int64{105, -50, 125, 200, 200, 0}; !slices.Equal(got, want) {
		t.Errorf("milliseconds ahead after each second: got %v, want %v", got, want)
	}
}

// A crash cancels the restart that was to follow a leave, so the server stays down after its next leave.
func TestLeaveAfterCrash(t *testing.T) {
	trace := filepath.Join(t.TempDir(), "trace.csv")
	const rows = "1s,1,leave\n1.000001s,1,join\n1.000002s,1,crash\n2s,1,join\n10s,1,leave\n30s,1,join\n"
	if err := os.WriteFile(trace, []byte(rows), 0o600); err != nil {
		t.Fatal(err)
	}
	events, _ := eventsOf(t, parse(t, fmt.Sprintf("nodes: 3\nduration: 40s\nchurn: [{kind: trace, file: %q}]", trace)), "restart")
	if len(events) != 2 || events[1].At.Seconds() < 30 {
		t.Errorf("got the restarts %v, want one after 2 s and one after 30 s", events)
	}
}

// With every seed, a network fault separates servers that run.
func TestRandomFaultsSeparateServers(t *testing.T) {
	for _, test := range []struct {
		name, faults string
		want         int // cut links among three servers
	}{
		{"halves", "{kind: partition}", 2},
		{"a small side", "{kind: partition, shares: [0.99, 0.01]}", 2},
		{"three sides", "{kind: partition, shares: [0.4, 0.3, 0.3]}", 3},
		{"more sides than servers", "{kind: partition, shares: [0.25, 0.25, 0.25, 0.25]}", 3},
		{"a side without a share", "{kind: partition, shares: [0.5, 0, 0.5]}", 2},
		{"a server is down", "{kind: crash, nodes: [0]}, {kind: partition, at: 1ms}", 1},
		{"two servers return", "{kind: crash, nodes: [0, 1], for: 2ms}, {kind: partition, at: 1ms}", 2},
		{"a partition of nearly all", "{kind: partition, share: 0.9}", 2},
		{"a firewall around nearly all", "{kind: reject, share: 0.9}", 2},
		{"a wide bridge", "{kind: bridge, share: 0.5}", 1},
		{"a cut among few servers", "{kind: cut, share: 0.3}", 1},
		{"a cut of few links", "{kind: cut, probability: 0.001}", 1},
	} {
		t.Run(test.name, func(t *testing.T) { wantCutLinks(t, "nodes: 3\nfaults: ["+test.faults+"]", test.want) })
	}
	t.Run("a server joins later", func(t *testing.T) {
		wantCutLinks(t, "nodes: 1\nfaults: [{kind: partition}]\nchurn: [{kind: flash-crowd, from: 1ms, within: 1ms, count: 1}]", 1)
	})
}

// wantCutLinks checks, for several seeds, how many links between running servers are cut after 3 ms.
func wantCutLinks(t *testing.T, scenario string, want int) {
	t.Helper()
	s := parse(t, "duration: 4ms\nseries: 3ms\n"+scenario)
	for s.Seed = 1; s.Seed <= 16; s.Seed++ {
		var w *sim.World
		var got []int
		runScenario(t, s, sim.Observer{Start: func(world *sim.World) { w = world }, Row: func(sim.Row) { got = append(got, countCutLinks(w)) }})
		if got[0] != want {
			t.Errorf("seed %d: got %d cut links, want %d", s.Seed, got[0], want)
		}
	}
}

func countCutLinks(w *sim.World) (n int) {
	for i, a := range w.Hosts() {
		for _, b := range w.Hosts()[:i] {
			if a.Running() && b.Running() && !w.Net().CanCall(a, b) {
				n++
			}
		}
	}
	return n
}
