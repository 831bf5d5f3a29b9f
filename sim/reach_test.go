package sim_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

func cutLink(w *sim.World, x, y int) (restore func()) {
	return w.Net().CutLinks(func(a, b int) bool { return a == x && b == y })
}

func TestBridgedCallTakesTwoHops(t *testing.T) {
	w := newRing(t, 3, constant(time.Millisecond))
	a, b := w.Host(0), w.Host(1)
	restore := cutLink(w, 0, 1)
	if took, err := ask(t, w, a, b); err != nil || took > 500*time.Millisecond {
		t.Fatalf("the call that finds the link cut: got %v after %v, want success within 500ms", err, took)
	}
	if took, err := ask(t, w, a, b); err != nil || took != 4*time.Millisecond {
		t.Errorf("the next call: got %v after %v, want success after 4ms", err, took)
	}
	restoreLeg := cutLink(w, 1, 2)
	if _, err := ask(t, w, a, b); !errors.Is(err, node.ErrUnreachable) || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("with the second leg cut: got %v, want the peer declared down", err)
	}
	if took, err := ask(t, w, a, b); took != 0 || !errors.Is(err, node.ErrNotSent) {
		t.Errorf("a call to a peer that is down: got %v after %v, want it not sent", err, took)
	}
	restore()
	restoreLeg()
	run(t, w, 3*time.Second)
	if took, err := ask(t, w, a, b); err != nil || took != 2*time.Millisecond {
		t.Errorf("after the faults: got %v after %v, want success after 2ms", err, took)
	}
}

func TestDeafServerIsRefused(t *testing.T) {
	w := newRing(t, 3, constant(time.Millisecond))
	w.Net().BlockCalls(func(_, to int) bool { return to == 1 })
	if _, err := ask(t, w, w.Host(0), w.Host(1)); err == nil {
		t.Fatal("a deaf server has answered")
	}
	if took, err := ask(t, w, w.Host(1), w.Host(0)); !errors.Is(err, node.ErrUnreachable) || took > time.Second {
		t.Errorf("a call of the deaf server: got %v after %v, want a refusal", err, took)
	}
}

// callAcrossPause makes a call on a link that is cut. The caller is paused one step before its verdict, and the link
// returns during the pause.
func callAcrossPause(t *testing.T) error {
	t.Helper()
	w := newRing(t, 2, constant(time.Millisecond))
	restore := cutLink(w, 0, 1)
	w.At(375*time.Millisecond, func() {
		w.Host(0).Pause()
		restore()
		w.Sleep(300 * time.Millisecond)
		w.Host(0).Resume()
	})
	_, err := ask(t, w, w.Host(0), w.Host(1))
	return err
}

func TestOwnPauseIsNotSilence(t *testing.T) {
	if err := callAcrossPause(t); err != nil {
		t.Errorf("got %v, want the call to succeed after the pause", err)
	}
}

// A bridge's ping of a distant peer must not start a search of its own, whose bridges would do the same for ever.
func TestSearchesDieOut(t *testing.T) {
	w := newRing(t, 20, constant(150*time.Millisecond))
	probes := func() uint64 { return w.Stats().Requests[sim.MethodHello].Messages }
	restore := cutLink(w, 0, 1)
	w.At(time.Second, restore)
	_, _ = ask(t, w, w.Host(0), w.Host(1)) // it only has to start a search
	run(t, w, 10*time.Second)
	before := probes()
	run(t, w, 10*time.Second)
	if more := probes() - before; before == 0 || more > 0 {
		t.Errorf("%d pings and probes around the fault, and %d later, want some and then none", before, more)
	}
}

// The ring protocol remembers only 64 addresses, so a bridge must also lead to the members that gossip lists.
func TestLargeRingBridgesEveryCutLink(t *testing.T) {
	o := constant(time.Millisecond)
	o.Gossip = sim.DefaultGossip()
	o.Gossip.On = true
	w := newRing(t, 200, o)
	run(t, w, time.Second)
	w.Net().CutLinks(func(a, b int) bool { return a == 0 && b%2 == 1 })
	for peer := 1; peer < 200; peer += 2 {
		if _, err := ask(t, w, w.Host(0), w.Host(peer)); err != nil {
			t.Errorf("a call to server %d: %v", peer, err)
		}
	}
}
