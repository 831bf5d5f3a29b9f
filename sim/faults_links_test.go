package sim_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

// Blocked calls fail in one direction only, and a cut link fails both.
func TestLinkFaults(t *testing.T) {
	w := newRing(t, 2, plain(constant(time.Millisecond)))
	a, b := w.Host(0), w.Host(1)
	want := func(when string, there, back bool) {
		t.Helper()
		for _, c := range []struct {
			from, to *sim.Host
			want     bool
		}{{a, b, there}, {b, a, back}} {
			_, err := ask(t, w, c.from, c.to)
			if (err == nil) != c.want || err != nil && !errors.Is(err, node.ErrUnreachable) || w.Net().CanCall(c.from, c.to) != c.want {
				t.Errorf("%s: a call from %s: got %v and CanCall %v, want success: %v", when, c.from.Addr(), err, w.Net().CanCall(c.from, c.to), c.want)
			}
		}
	}
	unblock := w.Net().BlockCalls(func(from, _ int) bool { return from == 0 })
	want("calls blocked", false, true)
	restore := w.Net().CutLinks(func(a, b int) bool { return a == 0 && b == 1 })
	want("link cut too", false, false)
	restore()
	want("link restored", false, true)
	unblock()
	want("calls unblocked", true, true)
}

// brokenCalls lists the pairs of hosts in which the first cannot call the second, and the hosts that are down.
func brokenCalls(w *sim.World) string {
	var out []string
	for _, from := range w.Hosts() {
		if !from.Running() {
			out = append(out, "down:"+from.Addr())
		}
		for _, to := range w.Hosts() {
			if !w.Net().CanCall(from, to) {
				out = append(out, fmt.Sprint(from.Number(), ">", to.Number()))
			}
		}
	}
	return strings.Join(out, " ")
}

func TestPartialFaultsBeginAndEnd(t *testing.T) {
	for _, test := range []struct {
		faults string
		want   []string // after each second
	}{
		{"{kind: cut, at: 1500ms, for: 1s, nodes: [2, 0]}", []string{"", "0>2 2>0", ""}},
		{"{kind: cut, at: 1500ms, for: 1s, nodes: [2, 0], one-way: true}", []string{"", "2>0", ""}},
		{"{kind: bridge, at: 1500ms, for: 1s, nodes: [1]}", []string{"", "0>2 2>0", ""}},
		{"{kind: mute, at: 1500ms, for: 1s, nodes: [1]}", []string{"", "1>0 1>2", ""}},
		{"{kind: deaf, at: 1500ms, for: 1s, nodes: [1]}", []string{"", "0>1 2>1", ""}},
		{"{kind: mute, at: 500ms, for: 2s, nodes: [1], crash-after: 1s}", []string{"1>0 1>2", "down:n1 1>0 1>2", ""}},
		{"{kind: deaf, at: 500ms, for: 2s, nodes: [1]}, {kind: partition, at: 500ms, for: 1s, nodes: [0]}", []string{"0>1 0>2 1>0 2>0 2>1", "0>1 2>1", ""}},
	} {
		var w *sim.World
		var got []string
		s := parse(t, "nodes: 3\nduration: 3s\nseries: 1s\nfaults: ["+test.faults+"]")
		runScenario(t, s, sim.Observer{Start: func(world *sim.World) { w = world }, Row: func(sim.Row) { got = append(got, brokenCalls(w)) }})
		if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", test.want) {
			t.Errorf("%s: got %q, want %q", test.faults, got, test.want)
		}
	}
}

func TestShareOfCutLinks(t *testing.T) {
	var w *sim.World
	broken := 0
	s := parse(t, "nodes: 60\nduration: 2ms\nseries: 1ms\nfaults: [{kind: cut, probability: 0.2}]")
	runScenario(t, s, sim.Observer{Start: func(world *sim.World) { w = world }, Row: func(sim.Row) { broken = max(broken, len(strings.Fields(brokenCalls(w)))) }})
	if share := float64(broken) / (60 * 59); share < 0.17 || share > 0.23 {
		t.Errorf("a share of %.3f of the links is cut, want 0.2", share)
	}
}
