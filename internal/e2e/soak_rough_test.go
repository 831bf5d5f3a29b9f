package e2e

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// What clients do that are careless, or gone. No process may end by that, or keep others waiting.

// nobodyReads runs a chordd whose log somebody reads for a moment only.
var nobodyReads = []string{"bash", "-c", `exec "$@" 2> >(head -n 3 >/dev/null)`, "chordd"}

// flood reads thousands of keys at once, of which the process that is asked owns a part.
func (r *residents) flood(ctx context.Context, _ int) error {
	keys := make([][]byte, 5000)
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "flood-%d", i)
	}
	var failed error
	for i, a := range r.client.GetMany(ctx, keys, node.LevelQuorum) {
		if a.Err == nil && a.Result.Found {
			return fmt.Errorf("%s was never written, and is %q", keys[i], a.Result.Value)
		}
		if a.Err != nil {
			failed = a.Err
		}
	}
	return trouble(failed)
}

// manyWatches watches many keys at once, for a moment.
func (r *residents) manyWatches(ctx context.Context, _ int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var watches sync.WaitGroup
	for i := range 1200 { // more than one connection takes
		watches.Go(func() {
			_ = r.client.Watch(ctx, fmt.Appendf(nil, "flood-%d", i), node.Version{}, func(node.Result) error { return nil })
		})
	}
	watches.Wait()
	return nil
}

// deaf asks for values and never reads the answers.
func (r *residents) deaf(ctx context.Context, _ int) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	conn, err := rpc.NewConn(r.one, grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(64<<10))
	if err != nil {
		return err
	}
	defer conn.Close()
	for i := range 50 {
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, chordv1.KVService_Get_FullMethodName)
		if err == nil {
			err = stream.SendMsg(&chordv1.GetRequest{Key: fmt.Appendf(nil, "batch-%d", i)})
		}
		if err != nil {
			return trouble(err)
		}
	}
	<-ctx.Done()
	return nil
}
