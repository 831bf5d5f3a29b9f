package rpc_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// However many clients ask for large values without reading, the server holds only a few, and answers all in the end.
func TestLargeValuesWaitToBeSent(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const clients, each, size = 8, 3, 2 << 20
		value, count, lis := make([]byte, size), rpc.NewMetrics(), newPipes()
		serveOn(t, lis, &stub{serve: func(context.Context, node.Op) (node.Result, error) {
			return node.Result{Found: true, Value: value}, nil
		}}, rpc.ServerOptions{Metrics: count, MaxUnread: 4 * size})
		var readers sync.WaitGroup
		defer readers.Wait()
		for range clients {
			stream := openFrames(t, lis, chordv1.KVService_Batch_FullMethodName, nil, "")
			if err := stream.SendMsg(gets(0, each)); err != nil {
				t.Fatal(err)
			}
			readers.Go(func() {
				time.Sleep(100 * time.Millisecond)
				for range each {
					var m chordv1.OpBatchReply
					if err := stream.RecvMsg(&m); err != nil || len(m.GetReplies()) != 1 || len(m.GetReplies()[0].GetGet().GetValue()) != size {
						t.Errorf("got %d replies without the value, and %v", len(m.GetReplies()), err)
					}
				}
			})
		}
		synctest.Wait()
		if held := sum(t, count, "chord_rpc_unread_bytes"); held > 7*size { // four values, and the estimates of the others
			t.Errorf("the server holds %.1f values", held/size)
		}
	})
}

// A server does not read more large messages than it has memory for.
func TestLargeValuesWaitToBeReceived(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const clients = 16
		lis := newPipes()
		serveOn(t, lis, &stub{serve: func(context.Context, node.Op) (node.Result, error) {
			time.Sleep(10 * time.Millisecond)
			return node.Result{}, nil
		}}, rpc.ServerOptions{MaxLoad: 1, MaxUnread: 4 << 20})
		put := &chordv1.OpCall{Op: &chordv1.OpCall_Put{Put: &chordv1.PutRequest{Key: key(0), Value: make([]byte, 1<<20), Direct: true}}}
		var read atomic.Int32
		var senders sync.WaitGroup
		for range clients {
			stream := openFrames(t, lis, chordv1.KVService_Batch_FullMethodName, nil, "")
			go func() {
				for stream.RecvMsg(new(chordv1.OpBatchReply)) == nil {
				}
			}()
			senders.Go(func() {
				if err := stream.SendMsg(&chordv1.OpBatch{Calls: []*chordv1.OpCall{put, put}}); err != nil {
					t.Error(err)
				}
				read.Add(1)
			})
		}
		if synctest.Wait(); read.Load() > clients/2 {
			t.Errorf("the server has read %d messages", read.Load())
		}
		senders.Wait()
	})
}

// An owner does not wait for its slowest replica, so a small replica with a slow disk has to limit the writes in flight.
func TestSlowReplicaHoldsFewWrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const writes = 16
		var held atomic.Int32
		disk, lis := make(chan struct{}), newPipes()
		serveOn(t, lis, &stub{apply: func(_ context.Context, records []node.Record) ([]node.Version, error) {
			held.Add(1)
			<-disk
			return make([]node.Version, len(records)), nil
		}}, rpc.ServerOptions{MaxLoad: 8 << 20})
		stream := openFrames(t, lis, chordv1.ReplicaService_Batch_FullMethodName, nil, "")
		records := []*chordv1.Record{{Key: key(0), Value: make([]byte, 1<<20), Version: &chordv1.Version{Time: 1, Origin: 1}}}
		go func() {
			for seq := range uint64(writes) {
				if err := stream.SendMsg(&chordv1.ReplicaBatch{Calls: []*chordv1.ReplicaCall{{Seq: seq, Records: records}}}); err != nil {
					t.Error(err)
				}
			}
		}()
		synctest.Wait()
		if got := held.Load(); got < 1 || got > 4 {
			t.Errorf("the replica holds %d writes of 1 MiB", got)
		}
		close(disk)
		for replies := 0; replies < writes; {
			var m chordv1.ReplicaBatchReply
			if err := stream.RecvMsg(&m); err != nil {
				t.Fatal(err)
			}
			replies += len(m.GetReplies())
		}
	})
}
