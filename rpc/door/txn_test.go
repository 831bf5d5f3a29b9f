package door_test

import (
	"context"
	"errors"
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// If the owner does not answer, only who has written something is told that it may have taken effect.
func TestTxnUnanswered(t *testing.T) {
	for want, write := range map[door.Failure]*node.Op{
		door.Unavailable: nil,
		door.Unknown:     {Kind: node.OpPut, Value: []byte("v")},
	} {
		inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
			d.disturb = func(op node.Op, next func() (node.Result, error)) (node.Result, error) {
				if op.Kind == node.OpTxn {
					return node.Result{}, node.ErrUnknown
				}
				return next()
			}
			_, err := k.UpdateTxn(ctx, [][]byte{[]byte("{a}1"), []byte("{a}2")}, func([]node.Result) ([]*node.Op, error) {
				return []*node.Op{nil, write}, nil
			})
			if got := door.FailureOf(err); got != want {
				t.Errorf("got %v (%v), want %v", got, err, want)
			}
		})
	}
}

// A ring without transactions says so at once. Retrying would use up the deadline of the command that asked.
func TestTxnUnsupported(t *testing.T) {
	inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
		d.disturb = func(op node.Op, next func() (node.Result, error)) (node.Result, error) {
			if op.Kind == node.OpTxn {
				return node.Result{}, node.ErrApart
			}
			return next()
		}
		if k.SupportsTxn(ctx, []byte("{a}1")) {
			t.Error("SupportsTxn reports true")
		}
		_, err := k.UpdateTxn(ctx, [][]byte{[]byte("{a}1"), []byte("{a}2")}, func([]node.Result) ([]*node.Op, error) {
			return []*node.Op{nil, {Kind: node.OpPut}}, nil
		})
		if attempts := len(d.writes()); !errors.Is(err, node.ErrApart) || attempts != 2 || ctx.Err() != nil {
			t.Errorf("got %v after %d attempts (deadline: %v), want ErrApart and no retries", err, attempts, ctx.Err())
		}
	})
}
