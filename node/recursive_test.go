package node_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// recurse runs a recursive lookup, and fails unless the result is the owner of the identifier among refs.
func (c *cluster) recurse(p *process, refs []ring.Ref, id ring.ID) node.Lookup {
	c.t.Helper()
	l, err := p.LookupBy(c.t.Context(), node.Recursive, id)
	if want := successorIn(refs, id); err != nil || l.Owner.Self != want {
		c.t.Fatalf("lookup of %v from %v: got %v, %v, want %v", id, p.addr, l.Owner.Self, err, want)
	}
	return l
}

// In a stable ring, a recursive lookup takes no more hops than an iterative lookup, and reports all of them. It needs
// one message per hop, and one for the response.
func TestRecursiveLookups(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		c.bootstrap(64, 2)
		c.converge(10 * time.Second)
		refs := liveRefs(c)
		for i, p := range c.all() {
			id := ring.Hash(fmt.Appendf(nil, "key-%d", i))
			began := time.Now()
			l := c.recurse(p, refs, id)
			if got, want := time.Since(began), time.Duration(len(l.Hops)+1)*delay; len(l.Hops) > 0 && got != want {
				c.t.Errorf("%d hops took %v, want %v", len(l.Hops), got, want)
			}
			it, err := p.Lookup(c.t.Context(), id)
			if err != nil {
				c.t.Fatal(err)
			}
			if len(l.Hops) > len(it.Hops) {
				c.t.Errorf("recursively by %v, iteratively by %v", l.Hops, it.Hops)
			}
			for j, h := range l.Hops {
				if last := j == len(l.Hops)-1; h.Err != nil || h.RTT != 0 || last && (h.Node != l.Owner.Self || !h.Covered) {
					c.t.Errorf("hop %d of %d to %v: %+v", j+1, len(l.Hops), l.Owner.Self, h)
				}
			}
		}
	})
}

// A node routes a query around the nodes that do not accept it, and the originator learns which nodes those were.
func TestRecursiveLookupsAmongTheDead(t *testing.T) {
	inCluster(t, 2, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(largeRing(), 1)
		c.rng.Shuffle(len(procs), func(i, j int) { procs[i], procs[j] = procs[j], procs[i] })
		for _, p := range procs[:len(procs)*30/100] {
			c.kill(p)
		}
		refs, passed := liveRefs(c), 0
		for i, p := range c.all() {
			for j := range 8 {
				for _, h := range c.recurse(p, refs, ring.Hash(fmt.Appendf(nil, "key-%d-%d", i, j))).Hops {
					if errors.Is(h.Err, node.ErrPassedOver) {
						passed++
					}
				}
			}
		}
		if passed == 0 {
			c.t.Error("no query met a dead node")
		}
	})
}

// If the owner is dead, the query continues with the next node of the successor list. It does not wander backward along
// predecessors.
func TestRecursiveLookupOfADeadOwner(t *testing.T) {
	inCluster(t, 6, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(largeRing(), 1)
		id := procs[0].Nodes()[0].ID
		c.kill(procs[0])
		refs, began := liveRefs(c), time.Now()
		l := c.recurse(procs[1], refs, id)
		// A dead server refuses at once, so each hop takes one delay, and no timeout expires.
		if took := time.Since(began); took > 100*time.Millisecond || len(l.Hops) > 20 {
			c.t.Errorf("%d hops in %v", len(l.Hops), took)
		}
	})
}

// If the owner's response cannot reach the originator, the originator still finds the owner.
func TestRecursiveLookupWithoutAnAnswer(t *testing.T) {
	inCluster(t, 3, node.DefaultConfig(), func(c *cluster) {
		p := c.bootstrap(64, 1)[0]
		refs := liveRefs(c)
		for _, q := range c.all() {
			c.setFault(q.addr+">"+p.addr, errSilent)
		}
		began := time.Now()
		c.recurse(p, refs, ring.Hash([]byte("key")))
		if took := time.Since(began); took < c.cfg.RingTimeout || took > 3*c.cfg.RingTimeout {
			c.t.Errorf("took %v", took)
		}
	})
}

// forwardCounter counts the queries that are sent.
type forwardCounter struct {
	*wire
	n *atomic.Int32
}

func (f forwardCounter) Forward(ctx context.Context, to ring.Ref, q node.Query) error {
	f.n.Add(1)
	return f.wire.Forward(ctx, to, q)
}

// Invalid queries and unexpected responses change nothing. A node forwards a query only once, however often it receives
// the query.
func TestForgedQueries(t *testing.T) {
	cfg := node.DefaultConfig()
	inCluster(t, 4, cfg, func(c *cluster) {
		var forwards atomic.Int32
		c.peers = func(w *wire) node.Peers { return forwardCounter{w, &forwards} }
		procs := c.bootstrap(64, 1)
		p, at := procs[0], procs[0].Nodes()[0]
		q := node.Query{Number: 1, ID: ring.Hash([]byte("key")), Asker: "10.9.9.9:7400", Hops: make([]node.Hop, cfg.MaxHops+1)}
		for _, hops := range [][]node.Hop{nil, q.Hops} {
			q.Hops = hops
			if err := p.Forward(at.ID, q); !errors.Is(err, node.ErrInvalid) {
				c.t.Errorf("%d hops: got %v", len(hops), err)
			}
		}
		if err := p.Arrived(node.Arrival{Hops: make([]node.Hop, cfg.MaxHops+1)}); !errors.Is(err, node.ErrInvalid) {
			c.t.Errorf("an answer of too many hops: got %v", err)
		}
		if err := p.Arrived(node.Arrival{Number: 1, Owner: ring.View{Self: at, Pred: at}}); err != nil {
			c.t.Errorf("an answer that nobody waits for: got %v", err)
		}

		q.Hops = []node.Hop{{Node: at}}
		for range 100 {
			if err := p.Forward(at.ID, q); err != nil {
				c.t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if n := forwards.Load(); n == 0 || n > 6 {
			c.t.Errorf("one query, sent 100 times, was forwarded %d times", n)
		}

		if err := p.Forward(ring.ID{1}, q); !errors.Is(err, node.ErrNoNode) {
			c.t.Errorf("of a node that is not there: got %v", err)
		}
	})
}

// liar is a network in which every node that receives a query claims to be the owner, although its key range does not
// contain the identifier.
type liar struct{ *wire }

func (l liar) Forward(ctx context.Context, to ring.Ref, q node.Query) error {
	p, err := l.to(ctx, ring.Ref{Addr: q.Asker})
	if err != nil {
		return err
	}
	return p.Arrived(node.Arrival{Number: q.Number, Owner: ring.View{Self: to, Pred: ring.Ref{ID: q.ID, Addr: to.Addr}}})
}

// A lookup rejects an owner whose key range does not contain the identifier.
func TestRecursiveLookupAmongLiars(t *testing.T) {
	inCluster(t, 5, node.DefaultConfig(), func(c *cluster) {
		c.peers = func(w *wire) node.Peers { return liar{w} }
		p := c.bootstrap(64, 1)[0]
		c.recurse(p, liveRefs(c), ring.Hash([]byte("key")))
	})
}
