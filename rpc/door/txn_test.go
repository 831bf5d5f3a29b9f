package door_test

import (
	"context"
	"errors"
	"slices"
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

// When the ring has forgotten whether a write was applied, an update of an existing key is completed if it was not, and
// is never applied twice.
func TestUpdateOutcomeForgotten(t *testing.T) {
	key := []byte("{a}1")
	extend := func(old *node.Result) *node.Op {
		return &node.Op{Kind: node.OpPut, Value: append(slices.Clone(old.Value), '+')}
	}
	updates := map[string]func(context.Context, *door.Keys) (node.Result, error){
		"Update": func(ctx context.Context, k *door.Keys) (node.Result, error) {
			return k.Update(ctx, key, func(old *node.Result) (*node.Op, error) { return extend(old), nil })
		},
		"UpdateTxn": func(ctx context.Context, k *door.Keys) (node.Result, error) {
			return k.UpdateTxn(ctx, [][]byte{key, []byte("{a}2")}, func(old []node.Result) ([]*node.Op, error) {
				return []*node.Op{extend(&old[0]), nil}, nil
			})
		},
	}
	for name, update := range updates {
		for _, tt := range []struct {
			exists, applied bool
			failure         door.Failure
			value           string
		}{
			{exists: true, value: "v+"},
			{exists: true, applied: true, failure: door.Unknown, value: "v+"},
			{failure: door.Unknown},
		} {
			inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
				if tt.exists {
					put(t, d.Ring, string(key), "v", 0)
				}
				d.disturb = func(op node.Op, next func() (node.Result, error)) (node.Result, error) {
					if op.Kind == node.OpGet || len(d.writes()) > 1 {
						return next()
					}
					if tt.applied {
						if _, err := next(); err != nil {
							t.Error(err)
						}
					}
					return node.Result{}, errors.Join(node.ErrUnknown, node.ErrForgotten)
				}
				_, err := update(ctx, k)
				got, _ := k.Do(ctx, node.Op{Kind: node.OpGet, Key: key})
				if door.FailureOf(err) != tt.failure || string(got.Value) != tt.value {
					t.Errorf("%s, %+v: got %q and %v", name, tt, got.Value, err)
				}
			})
		}
	}
}
