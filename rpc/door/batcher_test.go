package door

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/raced"
	"github.com/chordkv/chord/node"
)

// A pop shares a batch with other operations. It does not extend their deadline, and its interruption stops the batch.
func TestRevisableRequestInABatch(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var sent context.Context
		b := Batcher{Each: func(ctx context.Context, _ []node.Op, _ func(int, node.Result, error)) { sent = ctx }}
		submit := func(timeout time.Duration, op node.Op, revisable bool) (*request, context.CancelFunc) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			t.Cleanup(cancel)
			r := b.newRequest()
			r.ctx, r.ops, r.revisable, r.pending = ctx, []node.Op{op}, revisable, 1
			r.answers = []node.Answer{{Index: unanswered}}
			return r, cancel
		}
		put, key := node.Op{Kind: node.OpPut}, []byte("k")
		pop, interrupt := submit(time.Minute, Program(key, nil, true), true)
		early, giveUp := submit(time.Second, put, false)
		late, _ := submit(2*time.Second, put, false)
		b.send([]*request{pop, late, early})
		if end, _ := sent.Deadline(); time.Until(end) != 2*time.Second {
			t.Errorf("the batch has %v left, want 2s", time.Until(end))
		}
		giveUp()
		if early.abandon(); sent.Err() != nil {
			t.Error("an ordinary request has canceled the batch")
		}
		interrupt()
		if pop.abandon(); sent.Err() == nil || !errors.Is(pop.answers[0].Err, node.ErrUnknown) {
			t.Errorf("after the interruption: the batch has the error %v, and the pop %v", sent.Err(), pop.answers[0].Err)
		}
	})
}
