package node_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// smallStore is a store that the test can declare full. It can also reject the values of one key range, as if only that
// range were too large for it.
type smallStore struct {
	node.Store
	full     atomic.Bool
	tooLarge atomic.Pointer[ring.Arc]
}

func (s *smallStore) Writable() error {
	if s.full.Load() {
		return node.ErrStoreFull
	}
	return nil
}

func (s *smallStore) Replace(records []node.Record, replaces []node.Version) ([]bool, error) {
	if arc := s.tooLarge.Load(); arc != nil && len(records) > 0 && arc.Contains(records[0].Place) {
		return nil, node.ErrStoreFull
	}
	return s.Store.Replace(records, replaces)
}

// smallRing is a ring of six servers with one virtual node each. The last server to join, procs[2], is a replica of the
// key ranges of its two predecessors, but has no space to copy its own range.
type smallRing struct {
	procs  []*process // in ring order
	stores []*smallStore
	keys   []string // one key from the range of each server
}

func (c *cluster) smallRing() (r smallRing) {
	c.t.Helper()
	for i := range 6 {
		id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 1}
		r.procs = append(r.procs, c.restart(id, fmt.Sprintf("10.0.0.%d:7400", i+1), &smallStore{Store: store.NewMemory()}))
	}
	slices.SortFunc(r.procs, func(a, b *process) int { return a.Nodes()[0].ID.Compare(b.Nodes()[0].ID) })
	c.assemble(slices.Concat(r.procs[:2], r.procs[3:]))
	for i, p := range r.procs {
		r.stores = append(r.stores, p.store.(*smallStore))
		arc := ring.Arc{After: r.procs[(i+5)%6].Nodes()[0].ID, Through: p.Nodes()[0].ID}
		for k := 0; len(r.keys) == i; k++ {
			if key := fmt.Sprint("key-", k); arc.Contains(p.Placement().Of([]byte(key))) {
				r.keys = append(r.keys, key)
			}
		}
		c.put(r.procs[0], r.keys[i], "value")
		if i == 2 {
			r.stores[i].tooLarge.Store(&arc)
		}
	}
	c.joinInBackground(r.procs[2], r.procs[0])
	time.Sleep(20 * time.Second)
	if at := c.with([]byte(r.keys[0])); len(at) != 3 || !slices.Contains(at, r.procs[2].addr) {
		c.t.Fatalf("the first range is on %v, want three replicas including %s", at, r.procs[2].addr)
	}
	return r
}

// fill declares all stores full. The small server comes last, so that it sees no healthy server.
func (r smallRing) fill() {
	for _, s := range slices.Concat(r.stores[3:], r.stores[:3]) {
		s.full.Store(true)
	}
}

func (p *process) owns(key string) bool {
	place := p.Placement().Of([]byte(key))
	return slices.ContainsFunc(p.OwnedArcs(), func(arc ring.Arc) bool { return arc.Contains(place) })
}

// isAside reports whether a server that has joined the ring is standing aside.
func (c *cluster) isAside(p *process) bool {
	c.t.Helper()
	g, err := p.Grant(c.t.Context(), node.Member{Addr: p.addr}, node.Ballot{}, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	return g.Joining
}

// awaitAside waits until a server stands aside, or until it has returned, and reports how long that took.
func (c *cluster) awaitAside(p *process, want bool, within time.Duration) time.Duration {
	c.t.Helper()
	began := time.Now()
	for c.isAside(p) != want {
		if time.Since(began) > within {
			c.t.Fatalf("after %v, %s stands aside: got %v, want %v", within, p.addr, !want, want)
		}
		time.Sleep(5 * delay) // a copy can fill a server again within a few round trips
	}
	return time.Since(began)
}

// wantStays checks that a server does not stand aside, even briefly, during the next ten seconds.
func (c *cluster) wantStays(p *process) {
	c.t.Helper()
	for range 1000 {
		if c.isAside(p) {
			c.t.Fatalf("%s stands aside, although it is the last candidate of a key range", p.addr)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// standAside makes servers step aside without waiting for other servers to take over.
func (c *cluster) standAside(procs ...*process) {
	for _, p := range procs {
		ctx, cancel := p.rt.WithTimeout(c.t.Context(), time.Second)
		_ = p.StepAside(ctx) // the tests check separately whether the key ranges get a new owner
		cancel()
	}
}

// In a full ring, only a replica can win a key range. The last replica that runs elections must not step aside, and
// must win that range although it has no space for the rest of its keys.
func TestLastCandidateStays(t *testing.T) {
	inCluster(t, 38, node.DefaultConfig(), func(c *cluster) {
		r := c.smallRing()
		c.standAside(r.procs[0], r.procs[1])
		r.fill()
		c.wantStays(r.procs[2])
		c.kill(r.procs[1]) // the last owner of both ranges
		c.wantReadable(r.procs[4], r.keys)
	})
}

// A server that has stepped aside returns, even if it is still full, once it is the last candidate of a key range.
func TestLastCandidateReturns(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.ForgetDead = 5 * time.Second
	for name, lose := range map[string]func(c *cluster, owner, replica *process){
		"the others stand aside": func(c *cluster, owner, replica *process) { c.standAside(owner, replica) },
		"one stands aside and one fails": func(c *cluster, owner, replica *process) {
			c.standAside(replica)
			c.kill(owner)
		},
		"the others fail": func(c *cluster, owner, replica *process) {
			c.kill(replica)
			c.kill(owner)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 39, cfg, func(c *cluster) {
				r := c.smallRing()
				small := r.procs[2]
				r.fill()
				c.awaitAside(small, true, 5*time.Second)
				lose(c, r.procs[0], r.procs[1])
				c.awaitAside(small, false, 5*time.Second)
				c.wantStays(small)
				if !small.owns(r.keys[0]) {
					t.Errorf("%s has returned, but does not own the key range that needs it", small.addr)
				}
				c.wantReadable(r.procs[4], r.keys[:4])
			})
		})
	}
}

// A full server that has stepped aside for healthy servers also returns when it becomes the last candidate.
func TestRelievedLastCandidateReturns(t *testing.T) {
	inCluster(t, 42, node.DefaultConfig(), func(c *cluster) {
		r := c.smallRing()
		small := r.procs[2]
		r.stores[2].tooLarge.Store(nil)
		c.converge(time.Minute)
		r.stores[2].full.Store(true)
		op := node.Op{Kind: node.OpPut, Key: []byte(r.keys[2]), Value: []byte("a longer value")}
		_, _ = small.Do(c.t.Context(), op) // the server checks its store when a write finds it full
		c.awaitAside(small, true, 5*time.Second)
		time.Sleep(5 * time.Second)
		r.fill()
		c.standAside(r.procs[1])
		c.kill(r.procs[0])
		c.wantReadable(r.procs[4], r.keys)
	})
}

// Elections that fail for lack of space do not count toward ForgetDead, which starts when the quorum is lost.
func TestFullCandidateWaitsForForgetDead(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.ForgetDead = 10 * time.Second
	inCluster(t, 40, cfg, func(c *cluster) {
		r := c.smallRing() // takes longer than ForgetDead
		c.kill(r.procs[0])
		c.kill(r.procs[1])
		time.Sleep(cfg.ForgetDead - 2*time.Second)
		if r.procs[2].owns(r.keys[0]) {
			t.Error("the election was forced before ForgetDead had passed")
		}
		time.Sleep(2 * time.Second)
		c.wantReadable(r.procs[4], r.keys[:1])
	})
}
