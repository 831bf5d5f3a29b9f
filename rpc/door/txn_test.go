package door_test

import (
	"context"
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
