package rpc_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// TestPageDeletesAreChecked: on no path can a client delete a page unconditionally before the server has found out
// that its collection was not renamed.
func TestPageDeletesAreChecked(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var readable, deleted atomic.Bool
		do := func(_ context.Context, op node.Op) (node.Result, error) {
			if op.Kind == node.OpDelete {
				deleted.Store(true)
			} else if !readable.Load() {
				return node.Result{}, node.ErrConsistency
			}
			return node.Result{}, nil
		}
		kv := chordv1.NewKVServiceClient(dial(t, serve(t, &stub{do: do, serve: do}, rpc.ServerOptions{}).addr))
		stream, err := kv.Batch(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for name, succeeds := range map[string]func(*chordv1.DeleteRequest) bool{
			"unary": func(m *chordv1.DeleteRequest) bool { return second(kv.Delete(t.Context(), m)) == nil },
			"batch": func(m *chordv1.DeleteRequest) bool {
				_ = stream.Send(&chordv1.OpBatch{Calls: []*chordv1.OpCall{{Op: &chordv1.OpCall_Delete{Delete: m}}}}) // Recv returns the error
				replies, err := stream.Recv()
				return err == nil && replies.GetReplies()[0].GetError() == nil
			},
		} {
			for _, direct := range []bool{false, true} {
				for _, want := range []bool{false, true} {
					readable.Store(want)
					got := succeeds(&chordv1.DeleteRequest{Key: []byte("\x00chord.page\x00{a}" + strings.Repeat("1", 32)), Direct: direct})
					if applied := deleted.Swap(false); got != want || applied != want {
						t.Errorf("%s, direct %v: succeeded %v and applied %v, want %v", name, direct, got, applied, want)
					}
				}
			}
		}
	})
}
