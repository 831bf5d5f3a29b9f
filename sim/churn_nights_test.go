package sim_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

func peersScenario(t *testing.T, text string) sim.Scenario {
	t.Helper()
	s, err := sim.ParseScenario("peers.yaml", []byte(`
preset: chordd
nodes: 4
vnodes: 1
duration: 100s
heal: 1m
node: {peer-to-peer: true}
network: {latency: {model: constant, mean: 2ms}}
`+text))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// All servers stop politely, including the last one, which cannot hand off its data. The operations of the night count
// as failed.
func TestNight(t *testing.T) {
	s := peersScenario(t, `
churn: [{kind: nights, until: 40s, on: {kind: constant, mean: 10s}, off: {kind: constant, mean: 40s}, within: 20s, leave: 1}]
workload: [{op: put, rate: 2, keys: 20}]`)
	var w *sim.World
	events := map[string][]int{}
	res := runScenario(t, s, sim.Observer{
		Start: func(world *sim.World) {
			w = world
			w.At(65*time.Second, func() {
				if slices.ContainsFunc(w.Hosts(), (*sim.Host).Running) {
					t.Error("a server is running at night")
				}
			})
		},
		Event: func(e sim.Event) { events[e.Kind] = append(events[e.Kind], e.Node) },
	})
	if off, on := events["leave"], events["restart"]; len(off) != s.Nodes || len(on) != s.Nodes || slices.Equal(off, on) {
		t.Errorf("the servers stopped in the order %v, and started in the order %v", off, on)
	}
	if puts := res.Totals.Puts; puts.Failed < puts.Done/2 {
		t.Errorf("%d puts failed and %d succeeded, although the ring was off for half of the run", puts.Failed, puts.Done)
	}
}

// Initial servers that have left still know their ring, and can restart it.
func TestFoundersRememberTheirRing(t *testing.T) {
	w := newRing(t, 3, sim.DefaultOptions())
	exec(t, w, func() {
		if err := errors.Join(w.Host(0).Leave(), w.Host(1).Leave()); err != nil {
			t.Error(err)
		}
		w.Host(2).Crash()
		for i := range 2 {
			w.Go(func() { _ = w.Host(i).Join(w.Host(1 - i)) })
		}
		w.Sleep(time.Minute)
	})
	if !w.Host(0).Ready() || !w.Host(1).Ready() {
		t.Error("the servers have not restarted their ring")
	}
}

// Two servers behind a rejecting firewall take the others for stopped, and continue without them. If the firewall drops
// their messages, they wait.
func TestReject(t *testing.T) {
	for kind, serves := range map[string]bool{"reject": true, "partition": false} {
		s := peersScenario(t, `
faults: [{kind: `+kind+`, at: 5s, nodes: [0, 1]}]
workload: [{op: put, rate: 1, keys: 20, from: 40s, until: 80s}]`)
		runScenario(t, s, sim.Observer{End: func(op *sim.Operation) {
			if want := serves && op.From < 2; (op.Outcome == sim.Done) != want {
				t.Errorf("%s: a put through server %d ended with %v", kind, op.From, op.Err)
			}
		}})
	}
}

// The hashes of the scenario returning-peers have pages before the first peer stops.
func TestReturningPeersWritePages(t *testing.T) {
	s := shippedScenario(t, "returning-peers")
	s.Duration, s.Heal, s.Churn, s.Faults = s.Churn[0].From, 0, nil, nil
	var head node.Record
	runScenario(t, s, sim.Observer{Start: func(w *sim.World) {
		w.At(s.Duration-time.Second, func() {
			for _, h := range w.Hosts() {
				key := []byte("hash-0")
				if r, found, _ := h.Store().GetAt(h.Process().Placement().Of(key), key); found {
					head = r
				}
			}
		})
	}})
	if _, paged := head.Pages(); !paged {
		t.Errorf("the hash is a single record of %d bytes", len(head.Value))
	}
}

// While one of two peers is paused, the other has every key, and its operations fail. Those of the paused peer do not
// count, and neither do those of keys that nobody has.
func TestPeerTotals(t *testing.T) {
	s := peersScenario(t, `
faults: [{kind: pause, at: 20s, for: 40s, nodes: [1]}]
workload: [{op: put, rate: 5, keys: 5, until: 10s}, {op: get, rate: 2, keys: 10, from: 25s, until: 45s}]`)
	s.Nodes = 2
	failed := 0
	res := runScenario(t, s, sim.Observer{Counted: func(op *sim.Operation) {
		if op.Kind == sim.OpGet && op.From == 0 && string(op.Key) < "key-5" && op.Outcome == sim.Failed {
			failed++
		}
	}})
	if got := res.Peers; failed == 0 || got.Failed != failed || got.Reachable <= failed || got.Reachable > failed+res.Totals.Puts.Done {
		t.Errorf("got %+v, want %d failed gets, and the puts that overwrote a key", got, failed)
	}
}
