package rpc_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// The largest batch of a bulk copy reaches the store in one piece, unless the receiver accepts only smaller messages.
func TestBulkBatchStaysWhole(t *testing.T) {
	records := make([]node.Record, bulk.MaxRecords)
	for i := range records {
		r := node.Record{Key: key(i), Version: node.Version{Time: 1, Origin: 1}, Request: node.RequestID{1}, Expires: 1 << 41, Flags: 1 << 63}
		r.Value = make([]byte, bulk.MaxBytes/bulk.MaxRecords-r.Size())
		records[i] = r
	}
	for maxValueBytes, want := range map[int]int32{node.DefaultConfig().MaxValueBytes: 1, 1000: 3} {
		bubble(t, func(t *testing.T) {
			lis := listen(t, "127.0.0.1:0")
			local := newLocal(1, lis.Addr().String())
			local.Config.MaxValueBytes = maxValueBytes
			var calls atomic.Int32
			s := serveAs(t, lis, local, &stub{apply: func(_ context.Context, records []node.Record) ([]node.Version, error) {
				calls.Add(1)
				return make([]node.Version, len(records)), nil
			}}, rpc.ServerOptions{})
			peers, ctx := newPeers(t), bulk.Mark(within(t, time.Minute))
			for _, n := range []int{1, len(records)} { // the first call learns the receiver's limit
				calls.Store(0)
				if _, err := peers.Apply(ctx, node.Member{Addr: s.addr}, node.Ballot{}, records[:n], make([]node.Version, n)); err != nil {
					t.Fatal(err)
				}
			}
			if got := calls.Load(); got != want {
				t.Errorf("values of up to %d bytes: got %d calls, want %d", maxValueBytes, got, want)
			}
		})
	}
}
