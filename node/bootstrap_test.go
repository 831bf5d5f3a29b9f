package node_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// losesHellos is a traveler whose Hello requests and responses can get lost.
type losesHellos struct {
	*traveler
	lose func() bool
}

func (l losesHellos) Hello(ctx context.Context, addr string) (node.Hello, error) {
	silent := func() (node.Hello, error) {
		<-ctx.Done()
		return node.Hello{}, fmt.Errorf("%w: %w", node.ErrUnreachable, ctx.Err())
	}
	if l.lose() {
		return silent()
	}
	h, err := l.traveler.Hello(ctx, addr)
	if l.lose() {
		return silent()
	}
	return h, err
}

// If more servers start than the bootstrap expects, they still form exactly one ring. That holds whichever server is
// fastest, whichever messages are lost, and even if a server is killed during the bootstrap.
func TestMoreThanExpected(t *testing.T) {
	for seed := range testtier.Pick[uint64](12, 60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			travel(t, seed, node.DefaultConfig(), func(ts *travelers) {
				var mu sync.Mutex
				chance := rand.New(rand.NewPCG(seed, 1))
				draw := func(n int) int {
					mu.Lock()
					defer mu.Unlock()
					return chance.IntN(n)
				}
				loss := int(seed % 4 * 10) // percent
				all := make([]*traveler, 3+draw(5))
				var addrs []string
				for i := range all {
					all[i] = ts.begin()
					addrs = append(addrs, all[i].addr)
				}
				begin := func(tr *traveler) (end func()) {
					tr.joiner.Seeds, tr.joiner.Expect = addrs, 3
					tr.joiner.Around = losesHellos{tr, func() bool { return draw(100) < loss }}
					ctx, cancel := context.WithTimeout(ts.t.Context(), 5*time.Minute)
					done := make(chan struct{})
					go func() {
						defer close(done)
						time.Sleep(time.Duration(draw(1000)) * time.Millisecond)
						if err := tr.joiner.Enter(ctx); err == nil {
							tr.joiner.Remember()
						} else if ctx.Err() == nil {
							ts.t.Errorf("%s: %v", tr.addr, err)
						}
					}()
					return func() { cancel(); <-done }
				}
				ends := make([]func(), len(all))
				for i, tr := range all {
					ends[i] = begin(tr)
				}
				if victim := draw(2 * len(all)); victim < len(all) {
					time.Sleep(time.Duration(draw(2000)) * time.Millisecond)
					ends[victim]()
					ts.kill(all[victim].process)
					if len(all) == 3 || draw(2) == 0 {
						all[victim] = ts.again(all[victim])
						ends[victim] = begin(all[victim])
					} else {
						all[victim] = nil
					}
				}
				ts.eventually(5*time.Minute, func() error {
					var cluster node.ClusterID
					for _, tr := range all {
						switch {
						case tr == nil:
						case !tr.Ready():
							return fmt.Errorf("%s of %d is in no ring", tr.addr, len(all))
						case cluster.IsZero():
							cluster, _ = tr.Cluster()
						default:
							if other, _ := tr.Cluster(); other != cluster {
								ts.t.Fatalf("two rings: %v and %v", cluster, other)
							}
						}
					}
					return nil
				})
				for _, end := range ends {
					end()
				}
			})
		})
	}
}

// More servers start than the bootstrap expects. The first one to complete the bootstrap is killed before it tells the
// others, so they bootstrap without it. When it returns, it starts over and joins their ring.
func TestFounderThatIsLeftBehind(t *testing.T) {
	for seed := range uint64(4) {
		travel(t, seed, node.DefaultConfig(), func(ts *travelers) {
			all := make([]*traveler, 4)
			var addrs []string
			for i := range all {
				all[i] = ts.begin()
				addrs = append(addrs, all[i].addr)
			}
			enter := func(tr *traveler) (end func() error) {
				tr.joiner.Seeds, tr.joiner.Expect = addrs, 3
				ctx, cancel := context.WithCancel(ts.t.Context())
				done := make(chan error, 1)
				go func() { done <- tr.joiner.Enter(ctx) }()
				return func() error { cancel(); return <-done }
			}
			ends := make([]func() error, len(all))
			for i, tr := range all {
				ends[i] = enter(tr)
				time.Sleep(37 * time.Millisecond)
			}
			first := -1
			for first < 0 {
				time.Sleep(100 * time.Microsecond)
				first = slices.IndexFunc(all, func(tr *traveler) bool { _, founded := tr.Cluster(); return founded })
			}
			_ = ends[first]() // the server has founded the ring, or was about to join it
			ts.kill(all[first].process)
			time.Sleep(30 * time.Second)
			back := ts.again(all[first])
			err := enter(back)
			time.Sleep(30 * time.Second)
			wantIs(t, "a founder that comes back", err(), node.ErrLeftOut)
			ts.kill(back.process)
			over := ts.add(ts.restart(node.Identity{Process: [16]byte{1}, VNodes: 2}, back.addr, store.NewMemory()), new(logbook), addrs)
			end := enter(over)
			ts.eventually(time.Minute, func() error {
				ours, _ := over.Cluster()
				if theirs, _ := all[(first+1)%len(all)].Cluster(); !over.Ready() || ours != theirs {
					return fmt.Errorf("it is in %v, the others are in %v", ours, theirs)
				}
				return nil
			})
			if err := end(); err != nil {
				t.Error(err)
			}
			for i, end := range ends {
				if i != first {
					_ = end()
				}
			}
		})
	}
}
