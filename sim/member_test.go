package sim_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/sim"
)

// TestFound: processes that know of one another only the first start one ring together, though messages are lost or
// arrive twice, and one of them crashes meanwhile and is back, with its disk or without.
func TestFound(t *testing.T) {
	for seed := range testtier.Pick[uint64](30, 300) {
		o := sim.DefaultOptions()
		o.Seed, o.Loss, o.Duplicate = seed, 0.05, 0.05
		w := newWorld(t, o)
		const n = 5
		for range n {
			w.AddHost()
		}
		r := w.Rand("crash")
		for _, h := range w.Hosts() {
			w.Go(func() {
				w.Sleep(time.Duration(r.IntN(int(time.Second))))
				if err := h.Found(n, w.Host(0)); err != nil && !errors.Is(err, sim.ErrEnded) { // one of them crashes
					t.Errorf("seed %d: %s: %v", seed, h.Addr(), err)
				}
			})
		}
		w.Go(func() {
			w.Sleep(time.Second + time.Duration(r.IntN(int(time.Second))))
			h := w.Host(r.IntN(n))
			h.Crash()
			if seed%2 == 0 { // it has lost its disk, too
				h.Replace()
			}
			w.Sleep(time.Duration(rand.New(r).Int64N(int64(3 * time.Second))))
			if err := h.Found(n, w.Host(0), w.Host(1)); err != nil {
				t.Errorf("seed %d: %v", seed, err)
			}
		})
		run(t, w, time.Minute)
		for _, h := range w.Hosts() {
			if !h.Ready() {
				t.Fatalf("seed %d: %s is not a member after a minute", seed, h.Addr())
			}
		}
		converge(t, w, time.Minute)
	}
}

// TestSlowRefill: while copies are made slowly, in the place of those of two processes that have gone, the others do
// little else: nobody asks again and again whether they are there.
func TestSlowRefill(t *testing.T) {
	o := sim.DefaultOptions()
	o.Config.RepairRate, o.Config.BatchRecords, o.Config.Grace = 1000, 16, 0
	w := newRing(t, 8, o)
	for i := range 500 {
		if err := put(t, w, w.Host(i%8), fmt.Sprint("key", i), strings.Repeat("x", 500)); err != nil {
			t.Fatal(err)
		}
	}
	minute := func() (messages, probes uint64) {
		before := w.Stats()
		run(t, w, time.Minute)
		after := w.Stats()
		probes = after.Requests[sim.MethodHello].Messages - before.Requests[sim.MethodHello].Messages
		answered := after.Answers[sim.MethodHello].Messages - before.Answers[sim.MethodHello].Messages
		return after.Total().Messages - before.Total().Messages - probes - answered, probes
	}
	minute()
	idle, _ := minute()
	w.Host(3).Crash()
	run(t, w, 10*time.Second)
	w.Host(5).Crash()
	busy, probes := minute()
	if busy < 3*idle/2 || busy > 6*idle {
		t.Errorf("%d messages in a minute, %d when nothing happens; want some more", busy, idle)
	}
	if probes > 6*2*60 {
		t.Errorf("%d probes in a minute, want at most one per second from each server for each failed one", probes)
	}
}

// TestYoungRing: as soon as those who join a ring together are ready, three processes keep each key: any one may die.
func TestYoungRing(t *testing.T) {
	skipUnderQuickRace(t)
	for seed := range testtier.Pick[uint64](2, 50) {
		o := sim.DefaultOptions()
		o.Seed, o.VNodes, o.Latency = seed, 8, sim.Constant(time.Millisecond)
		w := newRing(t, 1, o)
		for range 4 {
			h := w.AddHost()
			w.Go(func() {
				if err := h.Join(w.Host(0)); err != nil {
					t.Errorf("seed %d: %s: %v", seed, h.Addr(), err)
				}
			})
		}
		// Bound: a join that has failed.
		for !t.Failed() && slices.ContainsFunc(w.Hosts(), func(h *sim.Host) bool { return !h.Ready() }) {
			run(t, w, 10*time.Millisecond)
		}
		run(t, w, 100*time.Millisecond)
		for _, h := range w.Hosts() {
			promises, err := h.Store().Deeds()
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range promises {
				if !d.Filled.IsZero() && d.Filled == d.Settled && len(d.Group) < o.Config.Replicas {
					t.Fatalf("seed %d: %s keeps %v with %d others only", seed, h.Addr(), d.Arc, len(d.Group)-1)
				}
			}
		}
	}
}

// TestDeathInAYoungRing: when one of five processes dies while the ring still finds out who keeps what, the copies that
// it had are made again soon after its grace.
func TestDeathInAYoungRing(t *testing.T) {
	testtier.FullOnly(t)
	const keys = 50
	for seed := range testtier.Pick[uint64](20, 200) {
		o := sim.DefaultOptions()
		o.Seed, o.VNodes, o.Latency, o.Config.Grace = seed, 4, sim.Constant(20*time.Millisecond), 2*time.Second
		o.Gossip = sim.DefaultGossip()
		o.Gossip.On = true
		w := newRing(t, 1, o)
		putAll(t, w, keys, "value")
		for range 4 {
			h := w.AddHost()
			exec(t, w, func() {
				if err := h.Join(w.Host(0)); err != nil {
					t.Errorf("seed %d: %s: %v", seed, h.Addr(), err)
				}
			})
		}
		run(t, w, time.Duration(w.Rand("death").IntN(int(time.Second))))
		w.Host(3).Crash()
		run(t, w, 20*time.Second)
		for i := range keys {
			if n := copies(w, fmt.Append(nil, i)); n < o.Config.Replicas {
				t.Errorf("seed %d: %d copies of %d", seed, n, i)
				break
			}
		}
	}
}

// TestDiskLostTwice: a process that has lost its disk is back at once as another one at the same address, and dies
// again. No key had two of its three copies there, so none is closed.
func TestDiskLostTwice(t *testing.T) {
	skipUnderQuickRace(t)
	const keys = 100
	for seed := range testtier.Pick[uint64](1, 20) {
		o := sim.DefaultOptions()
		o.Seed, o.VNodes, o.Latency, o.Config.Grace = seed, 8, sim.Constant(time.Millisecond), 2*time.Minute
		w := newRing(t, 5, o)
		putAll(t, w, keys, "value")
		lost := w.Host(4)
		lost.Kill()
		lost.Replace()
		exec(t, w, func() {
			if err := lost.Join(w.Host(0)); err != nil {
				t.Errorf("seed %d: %v", seed, err)
			}
		})
		run(t, w, time.Duration(rand.New(w.Rand("death")).Int64N(int64(10*time.Second))))
		lost.Kill()
		run(t, w, 20*time.Second)
		for i := range keys {
			if err := put(t, w, w.Host(0), fmt.Sprint(i), "another"); err != nil {
				t.Errorf("seed %d: %v", seed, err)
				break
			}
		}
	}
}

// copies returns how many running processes have a key.
func copies(w *sim.World, key []byte) (n int) {
	for _, h := range w.Hosts() {
		if v, err := h.Store().Version(key); err == nil && !v.IsZero() && h.Running() {
			n++
		}
	}
	return n
}
