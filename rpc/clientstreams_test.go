package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// alone makes a stub the only process of its ring, at addr.
func (s *stub) alone(addr string) {
	s.neighbors = func(id ring.ID) (ring.View, error) {
		self := ring.Ref{ID: id, Addr: addr}
		return ring.View{Self: self, Pred: self}, nil
	}
	s.route = func(at, _ ring.ID, _ []ring.ID) (ring.Step, error) {
		return ring.Step{Covered: true, Nodes: []ring.Ref{{ID: at, Addr: addr}}}, nil
	}
}

// A client has thousands of watches at one process, several times what a connection takes, and makes calls meanwhile.
func TestThousandsOfWatches(t *testing.T) {
	bubble(t, func(t *testing.T) {
		watches := 3000
		if raced.Enabled || !testtier.Full() {
			watches = 1100 // still more streams than one connection allows
		}
		lis := listen(t, "127.0.0.1:0")
		change := make(chan struct{})
		proc := &stub{
			watch: func(ctx context.Context, _ []byte, _ node.Version, tell func(node.Result) error) error {
				for _, at := range []uint64{1, 2} {
					if err := tell(node.Result{Found: true, Version: node.Version{Time: at, Origin: 1}}); err != nil {
						return err
					}
					select {
					case <-change:
					case <-ctx.Done():
					}
				}
				<-ctx.Done()
				return ctx.Err()
			},
			do: func(context.Context, node.Op) (node.Result, error) { return node.Result{}, nil },
		}
		proc.alone(lis.Addr().String())
		serveOn(t, lis, proc, rpc.ServerOptions{})
		c, err := rpc.NewClient(rpc.DefaultClientConfig(lis.Addr().String()))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		told := make(chan uint64, watches)
		var tasks sync.WaitGroup
		ctx, cancel := context.WithCancel(within(t, time.Minute))
		defer cancel()
		awaitAll := func(at uint64) {
			for i := range watches {
				select {
				case got := <-told:
					if got != at {
						t.Fatalf("told version %d, want %d", got, at)
					}
				case <-ctx.Done():
					t.Fatalf("%d of %d were told version %d", i, watches, at)
				}
			}
		}
		for i := range watches {
			tasks.Go(func() {
				err := c.Watch(ctx, fmt.Appendf(nil, "k%d", i), node.Version{}, func(r node.Result) error {
					told <- r.Version.Time
					return nil
				})
				if !errors.Is(err, context.Canceled) {
					t.Errorf("watch %d: %v", i, err)
				}
			})
		}
		awaitAll(1)
		if _, err := c.Get(t.Context(), []byte("k"), node.LevelQuorum); err != nil {
			t.Errorf("get: %v", err)
		}
		close(change)
		awaitAll(2)
		cancel()
		tasks.Wait()
	})
}
