package sim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

func putsOf(n int) []node.Op {
	ops := make([]node.Op, n)
	for i := range ops {
		ops[i] = node.Op{Kind: node.OpPut, Key: fmt.Appendf(nil, "key-%03d", i), Value: make([]byte, 93), Request: node.RequestID{1, byte(i)}}
	}
	return ops
}

// gossipingRing returns three servers that know all owners, and whose many key ranges have the same replicas.
func gossipingRing(t *testing.T, wire sim.Wire) *sim.World {
	o := sim.DefaultOptions()
	o.VNodes, o.Wire = 8, wire
	o.Gossip = sim.DefaultGossip()
	o.Gossip.On = true
	w := newRing(t, 3, o)
	run(t, w, time.Minute)
	return w
}

// A batch takes one message to each owner, and one from each owner to each replica, whatever key ranges it touches.
func TestBatchSharesMessages(t *testing.T) {
	w := gossipingRing(t, &counter{})
	before := w.Stats()
	on(t, w.Host(0), w, func(p *node.Process) {
		for _, a := range p.DoBatch(context.Background(), putsOf(100)) {
			if a.Err != nil {
				t.Error(a.Err)
			}
		}
	})
	after := w.Stats()
	if got := after.Requests[sim.MethodDo].Messages - before.Requests[sim.MethodDo].Messages; got != 2 {
		t.Errorf("%d messages to owners, want 2", got)
	}
	apply := after.Requests[sim.MethodApply]
	if got := apply.Messages - before.Requests[sim.MethodApply].Messages; got != 6 {
		t.Errorf("%d messages to replicas, want 6", got)
	}
	if least := uint64(2 * 100 * 100); apply.Bytes < least || apply.WireBytes <= 100*apply.Wired {
		t.Errorf("%+v sent to replicas, want at least %d bytes, and several encoded parts per message", apply, least)
	}
}

// Every operation of a batch gets exactly one answer, however many of its messages are lost or duplicated.
func TestBatchUnderFaults(t *testing.T) {
	w := gossipingRing(t, nil)
	w.Net().SetLoss(0.1)
	w.Net().SetDuplicate(0.3)
	done, unknown := 0, 0
	for round := range testtier.Pick(4, 20) {
		ops := putsOf(40)
		answers := make([]int, len(ops))
		for i := range ops {
			if ops[i].Request[2] = byte(round); i%2 == 0 { // reads and writes get separate responses
				ops[i] = node.Op{Kind: node.OpGet, Key: ops[i].Key}
			}
		}
		on(t, w.Host(0), w, func(p *node.Process) {
			p.DoEach(context.Background(), ops, func(i int, _ node.Result, err error) {
				answers[i]++
				if err == nil {
					done++
				} else if errors.Is(err, node.ErrUnknown) {
					unknown++
				}
			})
		})
		run(t, w, time.Minute)
		for i, n := range answers {
			if n != 1 {
				t.Fatalf("round %d: operation %d got %d answers", round, i, n)
			}
		}
	}
	if done == 0 || unknown == 0 {
		t.Errorf("%d operations succeeded and %d had an unknown outcome, want some of each", done, unknown)
	}
}

// An owner may reject one copy of a duplicated write for lack of space, and apply the other a turn later. A sender that
// has sent a write twice does not report it as failed.
func TestDuplicateOutlivesFullDisk(t *testing.T) {
	w := gossipingRing(t, nil)
	w.Net().SetDuplicate(1)
	w.Net().SetLatency(sim.Exponential(50 * time.Millisecond))
	key := []byte("log")
	var refused [][]byte
	for i := range 200 {
		for _, h := range w.Hosts() {
			h.SetFullDisk(i%2 == 1)
		}
		op := node.Op{Kind: node.OpAppend, Key: key, Value: fmt.Appendf(nil, "<%d>", i), Request: node.RequestID{1, byte(i)}}
		h := w.Host(i % 3)
		h.Go(func() {
			// A full disk accepts a touch, so the turn that rejects a copy lasts for a commit.
			_, _ = h.Process().Do(context.Background(), node.Op{Kind: node.OpTouch, Key: key})
		})
		h.Go(func() {
			_, err := h.Process().Do(context.Background(), op)
			if errors.Is(err, node.ErrStoreFull) && !errors.Is(err, node.ErrUnknown) {
				refused = append(refused, op.Value)
			}
		})
		run(t, w, 40*time.Millisecond)
	}
	run(t, w, time.Minute)
	on(t, w.Host(0), w, func(p *node.Process) {
		r, err := p.Do(context.Background(), node.Op{Kind: node.OpGet, Key: key})
		if err != nil || !r.Found || len(refused) == 0 {
			t.Errorf("got %q, %v after %d refusals, want a value and some refusals", r.Value, err, len(refused))
		}
		for _, value := range refused {
			if bytes.Contains(r.Value, value) {
				t.Errorf("%s was refused, but took effect", value)
			}
		}
	})
}
