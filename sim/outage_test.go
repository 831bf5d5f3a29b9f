package sim_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

// outage is a fault of server 0 in a ring with chordd's settings, seen by the clients of the other servers.
type outage struct {
	kind    string // a key of outageKinds
	servers int
	gossip  bool
	seed    uint64
	slow    bool // messages take as long as on a machine that is nearly saturated
}

// outageKinds start a fault of server 0, and return the function that ends it.
var outageKinds = map[string]func(w *sim.World) (end func()){
	"pause": func(w *sim.World) func() {
		w.Host(0).Pause()
		return w.Host(0).Resume
	},
	"isolated": func(w *sim.World) func() { return w.Net().CutLinks(func(a, _ int) bool { return a == 0 }) },
	"mute":     func(w *sim.World) func() { return w.Net().BlockCalls(func(from, _ int) bool { return from == 0 }) },
	"deaf":     func(w *sim.World) func() { return w.Net().BlockCalls(func(_, to int) bool { return to == 0 }) },
}

// outageCost is what the clients of the healthy servers notice.
type outageCost struct {
	err      error         // the first one
	atStart  time.Duration // the longest command that began before the fault ended
	atReturn time.Duration // the longest command that began later
}

func (c outageCost) String() string {
	return fmt.Sprintf("longest command %v at the start and %v at the return, error: %v", c.atStart, c.atReturn, c.err)
}

func (c outage) ring(t *testing.T) *sim.World {
	t.Helper()
	o := sim.DefaultOptions()
	o.Seed, o.Config, o.VNodes, o.Latency = c.seed, node.DefaultConfig(), 8, sim.UniformLatency{Min: 200 * time.Microsecond, Max: time.Millisecond}
	if c.slow {
		o.Latency = sim.UniformLatency{Min: 2 * time.Millisecond, Max: 20 * time.Millisecond}
	}
	o.Gossip = sim.DefaultGossip()
	o.Gossip.On = c.gossip
	return newRing(t, c.servers, o)
}

// run lets the fault last for about eight seconds, while every server has clients.
func (c outage) run(t *testing.T) (cost outageCost) {
	t.Helper()
	w := c.ring(t)
	rng := w.Rand("outage")
	start := 3*time.Second + time.Duration(rng.IntN(int(time.Second)))
	end := start + 7*time.Second + time.Duration(rng.IntN(int(2*time.Second)))
	w.At(start, func() { w.At(end, outageKinds[c.kind](w)) })
	const clientsPerServer = 3
	exec(t, w, func() {
		w.Sleep(start - time.Second)
		w.Gather(clientsPerServer*c.servers, func(i int) {
			h := w.Host(i % c.servers)
			for w.Now() < end+2*time.Second {
				op := node.Op{Kind: node.OpGet, Key: fmt.Append(nil, "key-", rng.IntN(200))}
				if rng.IntN(2) == 0 {
					op.Kind, op.Value = node.OpPut, []byte("value")
				}
				began := w.Now()
				err := sendCommand(w, h, op, rng)
				switch {
				case h.Number() == 0:
				case err != nil && cost.err == nil:
					cost.err = fmt.Errorf("fault from %v to %v: %v at %s from %v to %v: %w", start, end, op.Kind, h.Addr(), began, w.Now(), err)
				case began < end-time.Second:
					cost.atStart = max(cost.atStart, w.Now()-began)
				default:
					cost.atReturn = max(cost.atReturn, w.Now()-began)
				}
				w.Sleep(time.Duration(rng.IntN(int(100 * time.Millisecond))))
			}
		})
	})
	converge(t, w, 10*time.Second)
	return cost
}

// sendCommand executes an operation with the retries of the Redis frontend, except that a report of a missing quorum is
// final. A majority is healthy in these tests, so no server should pass such a report on.
func sendCommand(w *sim.World, h *sim.Host, op node.Op, rng *sim.Rand) error {
	const timeout = 5 * time.Second
	newID := func() (id node.RequestID) {
		for i := range id {
			id[i] = byte(rng.Uint64())
		}
		return id
	}
	if !op.Reads() {
		op.Request = newID()
	}
	var attempts retry.Attempts
	for began := w.Now(); ; attempts.Prepare(&op, w.Now()-began, newID) {
		var err error
		_ = h.Call(func() { // fails only if the server stops, and none does
			ctx, cancel := w.WithTimeout(context.Background(), began+timeout-w.Now())
			defer cancel()
			clock := h.Process().RingTime()
			clock.Stamp(&op, clock.Local, clock.Local.Add(began+timeout-w.Now()))
			_, err = h.Process().Do(ctx, op)
		})
		if err == nil || errors.Is(err, node.ErrConsistency) && h.Number() != 0 {
			return err
		}
		final, left := attempts.Fail(&op, err), began+timeout-w.Now()
		pause, ok := attempts.Pause(left)
		if final || !ok || pause >= left {
			return attempts.Err()
		}
		w.Sleep(pause)
	}
}

// The names of the checks in this file, for the table of mutants.
const (
	checkOutage  = "Outage"
	checkAside   = "Aside"
	checkDeposed = "Deposed"
)

// outageOf returns the trial of a seed. Six consecutive seeds cover all ring sizes, with gossip and without it.
func outageOf(kind string, seed uint64) outage {
	return outage{kind: kind, servers: []int{5, 3, 9}[seed%3], gossip: seed%2 == 0, seed: seed}
}

// check runs the trial, and returns a violation if it costs the clients of the healthy servers too much.
func (c outage) check(t *testing.T) error {
	t.Helper()
	cost := c.run(t)
	t.Logf("%+v: %v", c, cost)
	limit := time.Second
	if c.kind == "mute" { // the server must first find out that its calls fail, and the others that it refuses theirs
		limit = 2 * time.Second
	}
	if cost.err != nil || cost.atStart > limit || cost.atReturn > 250*time.Millisecond {
		return &sim.Violation{Check: checkOutage, Detail: fmt.Sprintf("%+v: %v", c, cost)}
	}
	return nil
}

// A server that fails and returns costs the clients of the other servers one short wait, and no error.
func TestOutageOfOneServer(t *testing.T) {
	skipUnderRace(t)
	seeds := uint64(6)
	if testtier.Long() {
		seeds = 150
	}
	for _, kind := range []string{"pause", "isolated", "mute", "deaf"} {
		t.Run(kind, func(t *testing.T) {
			if kind != "pause" {
				testtier.FullOnly(t)
			}
			for seed := range testtier.Pick[uint64](1, seeds) {
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					if err := outageOf(kind, seed).check(t); err != nil {
						t.Error(err)
					}
				})
			}
		})
	}
}

// In a ring of nine, a server that returns claims keys of which it has never been a replica. With slow messages, the
// other servers send it operations before it has found its place. Its refusals must not reach their clients.
func TestReturnToABusyRing(t *testing.T) {
	testtier.FullOnly(t)
	skipUnderRace(t)
	for seed := range uint64(6) {
		c := outage{kind: "deaf", servers: 9, gossip: true, seed: seed, slow: true}
		if cost := c.run(t); cost.err != nil || cost.atReturn > 500*time.Millisecond {
			t.Errorf("%+v: %v", c, cost)
		}
	}
}

// returnAside pauses a server until others have taken over its keys, and has it step aside when it resumes. It returns
// a violation if that server then fails its own clients.
func returnAside(t *testing.T, seed uint64) error {
	t.Helper()
	w := outage{servers: 5, seed: seed}.ring(t)
	run(t, w, 3*time.Second)
	h := w.Host(0)
	resume := outageKinds["pause"](w)
	h.Go(func() { _ = h.Process().StepAside(context.Background()) }) // the first thing that the server does afterward
	for i := range 50 {                                              // the others notice the pause, and take over
		_ = put(t, w, w.Host(1+i%4), fmt.Sprint("key-", i), "value")
	}
	run(t, w, 5*time.Second)
	resume()
	rng := w.Rand("requests")
	var failed error
	exec(t, w, func() {
		w.Gather(50, func(i int) {
			began := w.Now()
			err := sendCommand(w, h, node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "key-", i), Value: []byte("new")}, rng)
			if took := w.Now() - began; err != nil || took > time.Second {
				failed = &sim.Violation{Check: checkAside, Detail: fmt.Sprintf("put of key-%d, after %v: %v", i, took, err)}
			}
		})
	})
	return failed
}

func TestServerThatSteppedAsideDropsOutvotedRanges(t *testing.T) {
	for seed := range testtier.Pick[uint64](1, 6) {
		if err := returnAside(t, seed); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// deposedInMerge scrambles a ring whose servers are all healthy, so that nodes take the keys of others for theirs. It
// returns a violation if such a node wins an election.
func deposedInMerge(t *testing.T, seed uint64) (err error) {
	t.Helper()
	var nodes []ring.Ref // sorted
	o := sim.DefaultOptions()
	o.Seed, o.Latency = seed, sim.Constant(time.Millisecond)
	o.Deeded = func(h *sim.Host) {
		promises, _ := h.Store().Deeds() // a store in memory never fails
		for _, p := range promises {
			if len(nodes) == 0 || len(p.Group) == 0 {
				continue
			}
			i, _ := slices.BinarySearchFunc(nodes, p.Arc.Through, func(n ring.Ref, id ring.ID) int { return n.ID.Compare(id) })
			if owner := nodes[i%len(nodes)]; p.Group[0].Addr != owner.Addr {
				err = &sim.Violation{Check: checkDeposed, Detail: fmt.Sprintf("%s has deposed %v", p.Group[0].Addr, owner)}
			}
		}
	}
	w := newRing(t, 8, o)
	run(t, w, 3*time.Second)
	for _, v := range views(w) {
		nodes = append(nodes, v.Self)
	}
	slices.SortFunc(nodes, func(a, b ring.Ref) int { return a.ID.Compare(b.ID) })
	if err := w.Scramble(sim.Shapes()[seed%6], w.Rand("scramble")); err != nil {
		t.Fatal(err)
	}
	converge(t, w, 30*time.Second)
	return err
}

func TestMergeDeposesNoOwner(t *testing.T) {
	for seed := range testtier.Pick[uint64](6, 24) {
		if err := deposedInMerge(t, seed); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// The predecessors of a mute server copy its successor lists, which soon name only that server. When it then dies, the
// ring falls into one segment for each of its virtual nodes, and nothing but healing joins them.
func TestMuteServerDies(t *testing.T) {
	skipUnderRace(t)
	for seed := range testtier.Pick[uint64](2, 20) {
		c := outage{servers: []int{3, 5}[seed%2], seed: seed}
		w := c.ring(t)
		run(t, w, time.Second)
		outageKinds["mute"](w)
		run(t, w, 12*time.Second)
		w.Host(0).Crash()
		var err error
		exec(t, w, func() {
			w.WaitFor(func() bool {
				err = ring.CheckIdeal(views(w), node.DefaultConfig().Successors)
				return err == nil
			}, 100*time.Millisecond, 10*time.Second)
		})
		if err != nil {
			t.Fatalf("%+v: the ring is not ideal after 10 s: %v", c, err)
		}
		for i := range 50 {
			if err := put(t, w, w.Host(1+i%(c.servers-1)), fmt.Sprint("key-", i), "value"); err != nil {
				t.Fatalf("%+v: %v", c, err)
			}
		}
	}
}
