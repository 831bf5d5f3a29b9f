package node_test

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// successorIn returns the first of the refs clockwise from id, which is the correct result of a lookup.
func successorIn(refs []ring.Ref, id ring.ID) ring.Ref {
	return slices.MinFunc(refs, func(a, b ring.Ref) int {
		return ring.Distance(id, a.ID).Compare(ring.Distance(id, b.ID))
	})
}

func largeRing() int {
	if raced.Enabled || !testtier.Full() {
		return 64
	}
	return 256
}

func liveRefs(c *cluster) []ring.Ref {
	var refs []ring.Ref
	for _, p := range c.all() {
		refs = append(refs, p.Nodes()...)
	}
	return refs
}

// idealFingers returns the distinct fingers beyond the successor list, computed from the definition: finger k is
// successor(n + 2^k).
func idealFingers(refs []ring.Ref, v ring.View) []ring.Ref {
	var fingers []ring.Ref
	last := v.Succs[len(v.Succs)-1]
	for k := range ring.Bits {
		f := successorIn(refs, v.Self.ID.Add(ring.PowerOfTwo(k)))
		if ring.Between(last.ID, f.ID, v.Self.ID) && !slices.Contains(fingers, f) {
			fingers = append(fingers, f)
		}
	}
	return fingers
}

// [ToN] section IV-C and Theorem IV.2: in a stable ring of 256 nodes, fix_fingers reaches the ideal fingers. A lookup
// takes (log2 N)/2 RPCs, minus those that the successor list saves.
func TestStableRing(t *testing.T) {
	cfg := node.DefaultConfig()
	inCluster(t, 1, cfg, func(c *cluster) {
		n := largeRing()
		c.bootstrap(n, 1)
		c.converge(10 * time.Second)
		refs := liveRefs(c)
		time.Sleep(20 * time.Second) // wait first, because each check is expensive
		c.eventually(5*time.Minute, func() error {
			for _, p := range c.all() {
				st := p.Status().Nodes[0]
				if want := idealFingers(refs, st.View); !slices.Equal(st.Fingers, want) {
					return fmt.Errorf("fingers of %v: got %v, want %v", st.View.Self, st.Fingers, want)
				}
			}
			return nil
		})
		wrapped := 0
		for _, p := range c.all() {
			st := p.Status().Nodes[0]
			if f := st.Fingers[len(st.Fingers)-1]; f.ID.Less(st.View.Self.ID) {
				wrapped++
			}
		}
		if wrapped == 0 {
			c.t.Error("no finger wraps past 0: the test proves less than it says")
		}

		hops, lookups := 0, 0
		for i, p := range c.all() {
			for j := range 8 {
				id := ring.Hash(fmt.Appendf(nil, "key-%d-%d", i, j))
				l, err := p.Lookup(c.t.Context(), id)
				if err != nil {
					c.t.Fatal(err)
				}
				if want := successorIn(refs, id); l.Owner.Self != want {
					c.t.Fatalf("lookup of %v: got %v, want %v", id, l.Owner.Self, want)
				}
				hops += len(l.Hops)
				lookups++
			}
		}
		got := float64(hops) / float64(lookups)
		want := math.Log2(float64(n))/2 - math.Log2(float64(cfg.Successors))/2 + 1
		if n >= 256 && math.Abs(got-want) > 0.05*want {
			c.t.Errorf("mean path: got %.2f calls, want %.2f, one half log2 N less the successor list's share, within 5 %%", got, want)
		}
	})
}

// The fingers still adapt to changes of the ring long after the first pass of fix_fingers.
func TestFingersFollowTheRing(t *testing.T) {
	testtier.FullOnly(t)
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(64, 1)
		time.Sleep(3 * time.Minute) // several passes that change nothing
		for _, p := range procs[:16] {
			c.kill(p)
			time.Sleep(5 * time.Second)
		}
		refs := liveRefs(c)
		c.eventually(5*time.Minute, func() error {
			for _, p := range c.all() {
				st := p.Status().Nodes[0]
				if want := idealFingers(refs, st.View); !slices.Equal(st.Fingers, want) {
					return fmt.Errorf("fingers of %v: got %v, want %v", st.View.Self, st.Fingers, want)
				}
			}
			return nil
		})
	})
}

// [ToN] Theorem IV.5: if 30% of the nodes fail at once, every lookup still ends at the right node, even before any
// repair.
func TestLookupsAmongTheDead(t *testing.T) {
	inCluster(t, 2, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(largeRing(), 1)
		c.converge(10 * time.Second)
		time.Sleep(20 * time.Second) // until the finger tables are filled
		c.rng.Shuffle(len(procs), func(i, j int) { procs[i], procs[j] = procs[j], procs[i] })
		for _, p := range procs[:len(procs)*30/100] {
			c.kill(p)
		}
		refs := liveRefs(c)
		for i, p := range c.all() {
			for j := range 4 {
				id := ring.Hash(fmt.Appendf(nil, "key-%d-%d", i, j))
				l, err := p.Lookup(c.t.Context(), id)
				if err != nil {
					c.t.Fatalf("lookup of %v from %v: %v", id, p.addr, err)
				}
				if want := successorIn(refs, id); l.Owner.Self != want {
					c.t.Fatalf("lookup of %v: got %v, want %v", id, l.Owner.Self, want)
				}
			}
		}
		c.ideal(time.Minute)
	})
}

// A new node joins, and its successor then fails. A stale successor list lacks the new node, and so suggests that the
// node after the failed one owns the new node's keys. The lookup must ask the last live node before those keys instead.
func TestLookupByAStaleList(t *testing.T) {
	cfg := hearsayOnly()
	cfg.SettleDelay = time.Hour
	inCluster(t, 13, cfg, func(c *cluster) {
		procs := c.bootstrap(12, 1)
		slices.SortFunc(procs, func(a, b *process) int { return a.Nodes()[0].ID.Compare(b.Nodes()[0].ID) })
		newcomer := c.start(1)
		at, _ := slices.BinarySearchFunc(procs, newcomer.Nodes()[0].ID, func(p *process, id ring.ID) int { return p.Nodes()[0].ID.Compare(id) })
		near := func(steps int) *process { return procs[(at+steps+len(procs))%len(procs)] }
		stale := near(-4)
		c.setFault(stale.addr, node.ErrUnreachable) // so that this node does not learn of the join
		if err := newcomer.Join(c.t.Context(), []string{near(3).addr}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		c.setFault(stale.addr, nil)
		self := newcomer.Nodes()[0]
		if view := stale.Status().Nodes[0].View; slices.Contains(view.Succs, self) {
			t.Fatalf("it knows the newcomer %v: %v", self, view)
		}
		c.kill(near(0))
		l, err := stale.Lookup(c.t.Context(), self.ID)
		if err != nil || l.Owner.Self != self {
			t.Errorf("got %v, %v, want %v: %v", l.Owner.Self, err, self, l.Hops)
		}
	})
}

func TestJoinOneByOne(t *testing.T) {
	inCluster(t, 3, node.DefaultConfig(), func(c *cluster) {
		first := c.start(8)
		if err := first.Create(); err != nil {
			c.t.Fatal(err)
		}
		for range 5 {
			c.join(first, 8)
		}
		c.converge(time.Minute)
		if broken := ring.CheckRing(c.views(), c.cfg.Successors); len(broken) > 0 {
			c.t.Error(broken)
		}
	})
}

// A node must be able to join next to a dead node. In some Chord implementations, such as gord, a dead predecessor is
// never cleared, and the new node never enters the ring.
func TestJoinBesideADeadPredecessor(t *testing.T) {
	for seed := range uint64(10) {
		inCluster(t, seed, node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(20, 1)
			c.converge(10 * time.Second)
			// The new node's position is just before that of the node that is about to be killed.
			newcomer := c.start(1)
			before := successorIn(liveRefs(c)[:20], newcomer.Nodes()[0].ID)
			for _, p := range procs {
				if p.Nodes()[0] == before {
					c.kill(p)
				}
			}
			via := c.all()[0]
			if via == newcomer {
				via = c.all()[1]
			}
			c.eventually(10*time.Second, func() error { return newcomer.Join(c.t.Context(), []string{via.addr}) })
			c.converge(30 * time.Second)
		})
	}
}

// One server that never responds must not block the RPCs to other servers.
func TestSilentPeerDelaysNobodyElse(t *testing.T) {
	inCluster(t, 4, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(8, 4)
		c.converge(10 * time.Second)
		silent := procs[3]
		c.setFault(silent.addr, errSilent)
		time.Sleep(5 * time.Second)
		for i := range 200 {
			// From time to time, an RPC has to time out to renew the suspicion. No operation waits for more than one such
			// RPC.
			limit := c.cfg.ReplicaTimeout + c.cfg.RingTimeout + time.Second/2
			began := time.Now()
			c.put(procs[0], fmt.Sprint("key", i), "value")
			if took := time.Since(began); took > limit {
				c.t.Fatalf("put took %v", took)
			}
			began = time.Now()
			c.wantValue(procs[1], fmt.Sprint("key", i), "value")
			if took := time.Since(began); took > limit {
				c.t.Fatalf("get took %v", took)
			}
		}
	})
}

// A node that was unreachable for a while must regain its position, although it has neither restarted nor joined again.
func TestUnreachableNodeGetsItsPlaceBack(t *testing.T) {
	inCluster(t, 5, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(10, 1)
		c.converge(10 * time.Second)
		lost := procs[4]
		c.setFault(lost.addr, fmt.Errorf("%w: no route to host", node.ErrUnreachable))
		for _, p := range procs {
			c.setFault(lost.addr+">"+p.addr, fmt.Errorf("%w: no route to host", node.ErrUnreachable))
		}
		time.Sleep(20 * time.Second)
		for _, v := range c.views() {
			if v.Self != lost.Nodes()[0] && slices.Contains(v.Succs, lost.Nodes()[0]) {
				c.t.Fatalf("%v still has the unreachable node in its list", v.Self)
			}
		}
		c.setFault(lost.addr, nil)
		for _, p := range procs {
			c.setFault(lost.addr+">"+p.addr, nil)
		}
		c.converge(time.Minute)
	})
}

// A second server with the same identity cannot join the ring, and the error names the first. It can join as soon as
// the first server has failed.
func TestTwinStaysOutside(t *testing.T) {
	inCluster(t, 6, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(5, 4)
		c.converge(10 * time.Second)
		before := c.views()
		twin := c.restart(procs[1].id, "10.9.9.9:1", procs[1].store)
		err := twin.Join(c.t.Context(), []string{procs[0].addr, procs[2].addr})
		wantIs(c.t, "Join", err, node.ErrTaken)
		if taken := new(node.TakenError); !errors.As(err, &taken) || taken.Addr != procs[1].addr {
			c.t.Errorf("Join: got %v, want who has it: %s", err, procs[1].addr)
		}
		if after := c.views()[:len(before)]; !reflect.DeepEqual(before, after) {
			c.t.Errorf("the ring has changed from %v to %v", before, after)
		}
		c.kill(procs[1])
		c.eventually(10*time.Second, func() error { return twin.Join(c.t.Context(), []string{procs[0].addr}) })
		c.converge(30 * time.Second)
	})
}

// A server rejects all requests that arrive before it has joined.
func TestRequestsBeforeTheJoin(t *testing.T) {
	inCluster(t, 6, node.DefaultConfig(), func(c *cluster) {
		p := c.start(2)
		id := p.Nodes()[0].ID
		_, err := p.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("k")})
		wantIs(c.t, "Do", err, node.ErrNotReady)
		_, err = p.Serve(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("k")})
		wantIs(c.t, "Serve", err, node.ErrNotReady)
		_, err = p.Neighbors(id)
		wantIs(c.t, "Neighbors", err, node.ErrNotReady)
		_, err = p.Route(id, id, nil)
		wantIs(c.t, "Route", err, node.ErrNotReady)
		_, err = p.Route(ring.ID{}, id, nil)
		wantIs(c.t, "Route to any", err, node.ErrNotReady)
		wantIs(c.t, "Notify", p.Notify(id, ring.Ref{ID: ring.Hash([]byte("x")), Addr: "10.9.9.9:1"}), node.ErrNotReady)
		_, err = p.Lookup(c.t.Context(), id)
		wantIs(c.t, "Lookup", err, node.ErrNotReady)
		wantIs(c.t, "Leave", p.Leave(c.t.Context()), node.ErrNotReady)
	})
}

// A forged notification for a node that does not respond changes nothing.
func TestForgedNotify(t *testing.T) {
	inCluster(t, 7, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(6, 1)
		c.converge(10 * time.Second)
		before := c.views()
		victim := procs[0].Nodes()[0]
		for _, forged := range []ring.Ref{
			{ID: victim.ID.Prev(), Addr: "10.9.9.9:1"},       // no server at this address
			{ID: victim.ID.Prev(), Addr: procs[1].addr},      // a live server that does not host the node
			{ID: victim.ID.Prev(), Addr: procs[0].addr},      // the victim's own server
			{ID: victim.ID, Addr: "10.9.9.9:1"},              // the victim's own ID at another address
			{ID: procs[1].Nodes()[0].ID, Addr: "10.9.9.9:1"}, // another node's ID at another address
			{},
		} {
			if err := procs[0].Notify(victim.ID, forged); err != nil {
				c.t.Errorf("notify %v: %v", forged, err)
			}
			time.Sleep(5 * time.Second)
			for i, v := range c.views() {
				if v.Pred != before[i].Pred || !slices.Equal(v.Succs, before[i].Succs) {
					c.t.Fatalf("after a forged notify for %v: got %v, want %v", forged, v, before[i])
				}
			}
		}
	})
}

// Two rings that result from a partition merge again, even without gossip.
func TestPartitionHeals(t *testing.T) {
	inCluster(t, 8, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(testtier.Pick(6, 10), 2)
		c.converge(10 * time.Second)
		cut := func(err error) {
			for i, a := range procs {
				for j, b := range procs {
					if i%2 != j%2 {
						c.setFault(a.addr+">"+b.addr, err)
					}
				}
			}
		}
		cut(fmt.Errorf("%w: partition", node.ErrUnreachable))
		time.Sleep(2 * time.Minute)
		if ring.CheckIdeal(c.views(), c.cfg.Successors) == nil {
			c.t.Fatal("the partition did not split the ring: the test proves nothing")
		}
		cut(nil)
		c.converge(5 * time.Minute)
	})
}

func wantIs(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: got error %v, want %v", what, err, want)
	}
}

// A server can rejoin immediately after it was killed, while all successor lists still contain its nodes and those
// nodes do not respond yet.
func TestQuickRestart(t *testing.T) {
	for seed := range uint64(5) {
		inCluster(t, seed, node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(3, 8)
			c.converge(30 * time.Second)
			c.kill(procs[0])
			time.Sleep(time.Duration(seed) * 500 * time.Millisecond)
			back := c.restart(procs[0].id, procs[0].addr, procs[0].store)
			c.eventually(5*time.Second, func() error {
				return back.Join(c.t.Context(), []string{procs[1].addr})
			})
			c.converge(30 * time.Second)
		})
	}
}

// In a ring without changes, each node makes one stabilization RPC every StabilizeQuiet. The nodes that a change
// affects return to StabilizeInterval at once, because more changes may follow.
func TestQuietRing(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.Successors, cfg.SweepInterval, cfg.HealInterval, cfg.RepairInterval = 4, time.Hour, time.Hour, time.Hour
	cfg.FixFingersInterval, cfg.SettleDelay = time.Hour, time.Hour
	inCluster(t, 10, cfg, func(c *cluster) {
		const nodes = 20
		procs := c.bootstrap(nodes, 1)
		calls := func(during time.Duration) int {
			before := c.callsMade()
			time.Sleep(during)
			return c.callsMade() - before
		}
		want := func(when string, got, least, most int) {
			if got < least || got > most {
				t.Errorf("%s: %d calls, want %d to %d", when, got, least, most)
			}
		}
		want("in the first seconds", calls(3*time.Second), nodes, 4*nodes)
		time.Sleep(3 * cfg.StabilizeQuiet) // the interval doubles until it reaches StabilizeQuiet
		want("in a quiet ring", calls(15*cfg.StabilizeQuiet), 14*nodes, 16*nodes)
		c.kill(procs[7])
		time.Sleep(5 * cfg.StabilizeQuiet / 4) // the longest time until the failure is detected
		if err := ring.CheckIdeal(c.views(), c.cfg.Successors); err != nil {
			t.Errorf("after the longest interval: %v", err)
		}
		time.Sleep(3 * cfg.StabilizeQuiet)
		guest := c.join(procs[0], 1)
		time.Sleep(cfg.StabilizeInterval / 2)
		c.kill(guest)
		time.Sleep(5 * cfg.StabilizeInterval / 2)
		if err := ring.CheckIdeal(c.views(), c.cfg.Successors); err != nil {
			t.Errorf("after a newcomer has died: %v", err)
		}
	})
}

// A new node enters all r successor lists that it belongs to after about r RPCs, and not after r stabilization
// intervals. A failed node leaves the lists just as quickly.
func TestNewsTravelFast(t *testing.T) {
	inCluster(t, 9, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(40, 1)
		c.converge(10 * time.Second)
		c.join(procs[0], 1)
		ideal := func() error { return ring.CheckIdeal(c.views(), c.cfg.Successors) }
		c.eventually(2*c.cfg.StabilizeInterval, ideal)
		c.kill(procs[20])
		c.eventually(3*c.cfg.StabilizeInterval, ideal)
	})
}

// A server can rejoin at once even if the other servers still suspect it, because its RPCs show them that it is alive.
func TestRestartAmongTheSuspicious(t *testing.T) {
	inCluster(t, 12, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(6, 2)
		c.converge(10 * time.Second)
		p := procs[2]
		c.kill(p)
		time.Sleep(c.cfg.SuspectTime / 4)
		for _, other := range procs {
			if other != p { // a lookup of its nodes makes each other server suspect it
				for _, n := range p.Nodes() {
					_, _ = other.Lookup(c.t.Context(), n.ID)
				}
			}
		}
		back := c.restart(p.id, p.addr, p.store)
		began := time.Now()
		if err := back.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
			c.t.Fatal(err)
		}
		if took := time.Since(began); took >= c.cfg.SuspectTime/4 {
			c.t.Errorf("it took %v to get the place back, and suspicions last for %v", took, c.cfg.SuspectTime)
		}
	})
}

// A server's former address can still lead to it, if it listens on all addresses or another server bridges the call.
func TestJoinAfterMoveWhileFormerAddressResponds(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 2)
		c.converge(time.Minute)
		before := procs[2]
		c.kill(before)
		id := before.id
		id.Incarnation++
		moved := c.restart(id, "10.0.1.1:7400", before.store)
		c.setFault(before.addr, nil)
		c.mu.Lock()
		c.procs[before.addr] = moved
		c.mu.Unlock()

		c.eventually(time.Minute, func() error { return moved.Join(c.t.Context(), []string{procs[0].addr}) })
		time.Sleep(time.Minute)
		c.mu.Lock()
		delete(c.procs, before.addr)
		c.mu.Unlock()
		if err := ring.CheckIdeal(c.views(), c.cfg.Successors); err != nil {
			c.t.Error(err)
		}
	})
}
