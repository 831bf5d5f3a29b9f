package sim_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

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
	for round := range 20 {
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
