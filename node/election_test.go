package node_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// closed returns what nobody can own, as those say that should.
func (c *cluster) closed() (all []*node.ClosedError) {
	for _, p := range c.all() {
		for _, n := range p.Status().Nodes {
			all = append(all, n.Closed...)
		}
	}
	return all
}

// Two deaths within the grace close the places that had both, which errors and status name, and no others. Recovery
// opens them with what is left.
func TestTwoDeathsCloseWhatHadBoth(t *testing.T) {
	inCluster(t, 301, node.DefaultConfig(), func(c *cluster) {
		c.stored = 1 << 30 // which would take two minutes to copy
		procs := c.bootstrap(6, 1)
		keys := c.putMany(200)
		c.converge(time.Minute)
		c.kill(procs[1])
		time.Sleep(5 * time.Second)
		c.wantAll(keys)
		c.kill(procs[4])
		time.Sleep(10 * time.Second)
		shut := 0
		for _, key := range keys {
			r, err := procs[0].Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: key})
			switch {
			case err == nil && string(r.Value) == "value of "+string(key):
			case errors.Is(err, node.ErrConsistency) && strings.Contains(err.Error(), procs[1].addr) && strings.Contains(err.Error(), procs[4].addr):
				shut++
			default:
				t.Fatalf("get %q: %q, %v", key, r.Value, err)
			}
		}
		if shut == 0 || shut == len(keys) || len(c.closed()) == 0 {
			t.Fatalf("%d of %d keys are closed, status says %v", shut, len(keys), c.closed())
		}
		c.eventually(10*time.Second, func() error { // an owner finds out one after the other what is short of members
			for _, p := range c.all() {
				if err := p.Recover(c.t.Context(), ring.FullArc()); err != nil && !errors.Is(err, node.ErrInvalid) {
					return err
				}
			}
			if left := c.closed(); len(left) > 0 {
				return left[0]
			}
			return nil
		})
		c.wantAll(keys)
	})
}

// Two processes that die one after the other, with time to copy what they had in between, close nothing: there is not
// much to copy, so nobody waits for the first to come back.
func TestTwoDeathsApartCloseNothing(t *testing.T) {
	inCluster(t, 302, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(5, 2)
		keys := c.putMany(200)
		c.converge(time.Minute)
		for _, dead := range procs[3:] {
			c.kill(dead)
			time.Sleep(10 * time.Second)
			if closed := c.closed(); len(closed) > 0 {
				t.Fatalf("10s after the death of %s: %v", dead.addr, closed[0])
			}
			c.wantAll(keys)
			for _, key := range keys {
				c.put(procs[0], string(key), "value of "+string(key))
			}
		}
	})
}

// Who leaves serves until others do, also when several leave at once, or all but one: no operation waits for longer
// than a change takes, and afterwards the others have the copies.
func TestLeaveWithoutAGap(t *testing.T) {
	for _, size := range []struct{ ring, leave int }{{3, 1}, {6, 1}, {6, 2}, {6, 3}, {2, 1}, {3, 2}} {
		t.Run(fmt.Sprintf("%d of %d", size.leave, size.ring), func(t *testing.T) {
			inCluster(t, uint64(310+size.ring), node.DefaultConfig(), func(c *cluster) {
				procs := c.bootstrap(size.ring, 2)
				keys := c.putMany(200)
				c.converge(time.Minute)
				left := make(chan error, size.leave)
				for _, p := range procs[size.ring-size.leave:] {
					p.rt.Go(func() {
						err := p.Leave(c.t.Context())
						c.setFault(p.addr, fmt.Errorf("%w: connection refused", node.ErrUnreachable))
						left <- err
					})
				}
				var longest time.Duration
				for i := range 2000 {
					began := time.Now()
					c.put(procs[0], string(keys[i%len(keys)]), "value of "+string(keys[i%len(keys)]))
					longest = max(longest, time.Since(began))
				}
				c.t.Logf("the longest put took %v", longest)
				if longest > 200*time.Millisecond {
					t.Errorf("a put took %v", longest)
				}
				for range size.leave {
					select {
					case err := <-left:
						if err != nil {
							t.Errorf("leave: %v", err)
						}
					case <-time.After(time.Minute):
						t.Fatal("it does not end")
					}
				}
				for _, p := range procs[size.ring-size.leave:] {
					c.kill(p)
				}
				c.wantAll(keys)
				c.converge(time.Minute)
				c.copies(time.Minute, keys)
			})
		})
	}
}

// deafToTheEnd loses what tells the last process of a test that a change of a group is over.
type deafToTheEnd struct{ *wire }

func (w deafToTheEnd) Settle(ctx context.Context, to node.Member, promises []node.Promise) error {
	if to.Addr == "10.0.0.5:7400" && len(promises) > 0 && len(promises[0].Before) == 0 && promises[0].Filled.IsZero() {
		return node.ErrUnreachable
	}
	return w.wire.Settle(ctx, to, promises)
}

// Who leaves need not be told that nobody needs it any more: it asks.
func TestLeaveUntold(t *testing.T) {
	inCluster(t, 318, node.DefaultConfig(), func(c *cluster) {
		c.peers = func(w *wire) node.Peers { return deafToTheEnd{w} }
		procs := c.bootstrap(5, 1)
		keys := c.putMany(50)
		c.converge(time.Minute)
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
		defer cancel()
		if err := procs[4].Leave(ctx); err != nil {
			t.Errorf("leave: %v", err)
		}
		c.kill(procs[4])
		c.wantAll(keys)
	})
}

// A ring of one takes writes, and so do two, and three; each keeps all that was written before it came.
func TestGroupsGrow(t *testing.T) {
	inCluster(t, 320, node.DefaultConfig(), func(c *cluster) {
		first := c.start(1)
		if err := first.Create(); err != nil {
			t.Fatal(err)
		}
		keys := c.putMany(100)
		for range 4 {
			c.join(first, 1)
			c.wantAll(keys)
			c.converge(time.Minute)
			c.copies(time.Minute, keys)
		}
		c.kill(first)
		c.wantAll(keys)
	})
}

// An owner that stood still for longer than the others wait decides nothing any more, and has nothing to say about what
// has been written since.
func TestReplacedOwner(t *testing.T) {
	inCluster(t, 330, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(5, 1)
		c.converge(time.Minute)
		c.put(procs[0], "k", "before")
		owner := ownerOf(c, []byte("k"))
		c.setFault(owner.addr, errSilent) // and it does not notice
		var asker *process
		for _, p := range procs {
			if p != owner {
				asker = p
			}
		}
		c.eventually(10*time.Second, func() error {
			_, err := asker.Do(c.t.Context(), node.Op{Kind: node.OpPut, Key: []byte("k"), Value: []byte("after")})
			return err
		})
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		defer cancel()
		if r, err := owner.Do(ctx, node.Op{Kind: node.OpGet, Key: []byte("k")}); err == nil && string(r.Value) != "after" {
			t.Errorf("the owner that was replaced reads %q", r.Value)
		}
		c.setFault(owner.addr, nil)
		c.converge(time.Minute)
		for _, p := range procs {
			c.wantValue(p, "k", "after")
		}
	})
}

// While a member refuses a ballot, because somebody with a newer one has asked it and did not get far, its owner claims
// anew and goes on.
func TestClaimantThatDiesHalfWay(t *testing.T) {
	for granted := 1; granted <= 3; granted++ {
		inCluster(t, uint64(340+granted), node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(3, 1)
			keys := c.putMany(50)
			for _, key := range keys[:25] { // from now on they remember the outcomes of writes
				c.do(procs[0], node.Op{Kind: node.OpAppend, Key: key, Value: []byte("!")})
			}
			c.converge(time.Minute)
			ballot := later(1)
			for _, p := range procs[:granted] {
				if _, err := p.Grant(c.t.Context(), node.Member{}, ballot, []ring.Arc{ring.FullArc()}); err != nil {
					t.Fatal(err)
				}
			}
			for i, key := range keys {
				c.put(procs[i%3], string(key), "value of "+string(key))
			}
			c.wantAll(keys)
			if _, err := procs[0].Grant(c.t.Context(), node.Member{}, node.Ballot{Epoch: 2}, []ring.Arc{ring.FullArc()}); !errors.Is(err, node.ErrSuperseded) {
				t.Errorf("an older title was granted: %v", err)
			}
			c.converge(time.Minute)
		})
	}
}

// A member that is meant is not another one at its address, nor the same without its memory.
func TestAnotherMember(t *testing.T) {
	inCluster(t, 350, node.DefaultConfig(), func(c *cluster) {
		p := c.bootstrap(3, 1)[0]
		g, err := p.Grant(c.t.Context(), node.Member{}, node.Ballot{}, []ring.Arc{ring.FullArc()})
		if err != nil || !g.Member.Is(node.Member{Process: p.Nodes()[0].ID, Birth: 1}) {
			t.Fatalf("%+v, %v", g.Member, err)
		}
		for _, to := range []node.Member{{Process: ring.ID{1}, Birth: 1}, {Process: g.Member.Process, Birth: 2}} {
			if _, err := p.Apply(c.t.Context(), to, g.Holdings[0].Deed.Settled, nil, nil); !errors.Is(err, node.ErrAnother) {
				t.Errorf("apply for %v: %v", to, err)
			}
		}
		twice := node.Promise{Arc: ring.FullArc(), Settled: node.Ballot{Epoch: 9}, Group: []node.Member{g.Member, g.Member}}
		if err := p.Settle(c.t.Context(), node.Member{}, []node.Promise{twice}); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("a promise with one member twice: %v", fmt.Sprint(err))
		}
	})
}

// Processes that come back at other addresses, one or all, are the members that they were: nobody waits for them at
// the old ones, and nothing is copied. They may have changed places.
func TestMembersMove(t *testing.T) {
	for _, all := range []bool{false, true} {
		inCluster(t, 370, node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(4, 2)
			keys := c.putMany(200)
			c.converge(time.Minute)
			moving := procs[:1]
			if all {
				moving = procs
			}
			for _, p := range moving {
				c.kill(p)
			}
			if all {
				c.clearMoved()
			}
			for i, p := range moving {
				addr := fmt.Sprintf("10.0.1.%d:7400", i)
				if all {
					addr = procs[(i+1)%len(procs)].addr
				}
				back := c.restart(p.id, addr, p.store)
				var err error
				if all && i == 0 {
					err = back.Create()
				} else {
					err = back.Join(c.t.Context(), []string{procs[1].addr})
				}
				if err != nil {
					c.t.Fatal(err)
				}
			}
			c.converge(30 * time.Second)
			for addr, n := range c.moved {
				if n > 5 && all { // a member may have missed something when it was killed
					c.t.Errorf("%d records were copied to %s", n, addr)
				}
			}
			c.wantAll(keys)
		})
	}
}

var errLost = errors.New("lost on the way")

// picky is a network on which some calls of proposers do not arrive.
type picky struct {
	*wire
	lost func(to node.Member, ballot node.Ballot, promises []node.Promise) bool
}

func (p picky) Grant(ctx context.Context, to node.Member, ballot node.Ballot, arcs []ring.Arc) (node.Granted, error) {
	if p.lost(to, ballot, nil) {
		return node.Granted{}, errLost
	}
	return p.wire.Grant(ctx, to, ballot, arcs)
}

func (p picky) Settle(ctx context.Context, to node.Member, promises []node.Promise) error {
	if p.lost(to, node.Ballot{}, promises) {
		return errLost
	}
	return p.wire.Settle(ctx, to, promises)
}

// holdings returns what a process has of an arc.
func (c *cluster) holdings(p *process, arc ring.Arc) (node.Member, []node.Holding) {
	c.t.Helper()
	g, err := p.Grant(c.t.Context(), node.Member{}, node.Ballot{}, []ring.Arc{arc})
	if err != nil {
		c.t.Fatal(err)
	}
	return g.Member, g.Holdings
}

// A proposer dies when it has told two groups that others are to keep their halves of an arc. Whoever owns the arc by
// the ring finishes that, though it has no part in it; but not for the half of which the new group gets nothing: the
// old one counts until it does.
func TestChangesThatOthersHaveBegun(t *testing.T) {
	inCluster(t, 380, node.DefaultConfig(), func(c *cluster) {
		var cut atomic.Bool
		var group []node.Member // that cannot be filled
		c.peers = func(w *wire) node.Peers {
			return picky{w, func(to node.Member, _ node.Ballot, promises []node.Promise) bool {
				return cut.Load() && len(promises) > 0 && !promises[0].Filled.IsZero() && slices.ContainsFunc(group, to.Is)
			}}
		}
		procs := c.bootstrap(9, 1)
		keys := c.putMany(500)
		c.converge(time.Minute)
		owner := procs[0]
		view := owner.Status().Nodes[0].View
		middle := view.Arc().Split(4)[2].Through
		halves := []ring.Arc{{After: view.Pred.ID, Through: middle}, {After: middle, Through: view.Self.ID}}
		_, kept := c.holdings(owner, view.Arc())
		before := kept[0].Deed.Group
		var strangers []node.Member
		for _, p := range procs {
			if m, _ := c.holdings(p, view.Arc()); !slices.ContainsFunc(before, m.Is) {
				strangers = append(strangers, m)
			}
		}
		group = strangers[3:6]
		cut.Store(true)
		ballot := later(1)
		for _, p := range procs {
			if m, _ := c.holdings(p, view.Arc()); slices.ContainsFunc(before[1:], m.Is) {
				for i, half := range halves {
					if err := p.Settle(c.t.Context(), m, []node.Promise{{Arc: half, Settled: ballot, Group: strangers[3*i:][:3], Before: before}}); err != nil {
						c.t.Fatal(err)
					}
				}
			}
		}
		if err := owner.Repair(c.t.Context(), view.Arc(), nil); !errors.Is(err, node.ErrSuperseded) {
			c.t.Errorf("the owner has not noticed anything: %v", err)
		}
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			for _, p := range procs {
				_, here := c.holdings(p, halves[1])
				for _, h := range here {
					if d := h.Deed; len(d.Before) == 0 && len(d.Group) > 0 && slices.ContainsFunc(d.Group, group[0].Is) {
						c.t.Fatalf("%s believes that %v keep %v, who have nothing of it", p.addr, d.Group, d.Arc)
					}
				}
			}
		}
		cut.Store(false)
		c.converge(time.Minute)
		c.wantAll(keys)
	})
}

// A node finishes a change of two of three members that another has begun. As long as most of the group before do not
// promise it anything, or do not hear of the new one, it serves nothing: they might still serve somebody else.
func TestGroupBeforeCounts(t *testing.T) {
	for name, lost := range map[string]func(ballot node.Ballot, promises []node.Promise) bool{
		"promises nothing": func(ballot node.Ballot, _ []node.Promise) bool { return !ballot.IsZero() },
		"is not told":      func(_ node.Ballot, promises []node.Promise) bool { return len(promises) > 0 },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 381, node.DefaultConfig(), func(c *cluster) {
				var cut atomic.Bool
				var before []node.Member
				c.peers = func(w *wire) node.Peers {
					return picky{w, func(to node.Member, ballot node.Ballot, promises []node.Promise) bool {
						return cut.Load() && slices.ContainsFunc(before[1:], to.Is) && lost(ballot, promises)
					}}
				}
				procs := c.bootstrap(5, 1)
				c.converge(time.Minute)
				owner := procs[0]
				key := c.ownKeys(owner, 1)[0]
				c.put(owner, key, "value")
				arc := owner.Status().Nodes[0].View.Arc()
				_, kept := c.holdings(owner, arc)
				before = kept[0].Deed.Group
				group := before[:1:1]
				for _, p := range procs {
					if m, _ := c.holdings(p, arc); !slices.ContainsFunc(before, m.Is) {
						group = append(group, m)
					}
				}
				cut.Store(true)
				if err := owner.Settle(c.t.Context(), before[0], []node.Promise{{Arc: arc, Settled: later(1), Group: group, Before: before}}); err != nil {
					c.t.Fatal(err)
				}
				for range 10 {
					if r, err := owner.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key)}); err == nil {
						c.t.Fatalf("it reads %q", r.Value)
					}
					time.Sleep(time.Second)
				}
				cut.Store(false)
				c.converge(time.Minute)
				c.wantValue(owner, key, "value")
			})
		})
	}
}

// What an owner that was replaced has left with one member may be newer than what was decided since: it does not count.
func TestLeftoversDoNotCount(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.SettleDelay = time.Minute // nobody is given anything but by claims
	inCluster(t, 382, cfg, func(c *cluster) {
		var cut atomic.Bool
		var apart node.Member
		c.peers = func(w *wire) node.Peers {
			return picky{w, func(to node.Member, _ node.Ballot, _ []node.Promise) bool { return cut.Load() && to.Addr == apart.Addr }}
		}
		procs := c.bootstrap(3, 1)
		c.converge(5 * time.Minute)
		owner := ownerOf(c, []byte("k"))
		others := slices.DeleteFunc(slices.Clone(procs), func(p *process) bool { return p == owner })
		c.put(owner, "k", "decided")
		place := owner.disk().rule.Of([]byte("k"))
		at := ring.Arc{After: place.Prev(), Through: place}
		var here []node.Holding
		apart, here = c.holdings(others[0], at)
		left := node.Record{Key: []byte("k"), Value: []byte("left"), Version: node.Version{Time: uint64(time.Now().Add(200*time.Millisecond).UnixMilli()) << 16, Origin: 7}}
		if _, err := others[0].Apply(c.t.Context(), apart, here[0].Deed.Filled, []node.Record{left}, nil); err != nil {
			c.t.Fatal(err)
		}
		for _, without := range []bool{true, false} { // the member
			cut.Store(without)
			if !without {
				c.setFar(others[1].addr, 50*time.Millisecond) // so that it is one of two that count
			}
			if _, err := owner.Grant(c.t.Context(), node.Member{}, later(1), []ring.Arc{at}); err != nil {
				c.t.Fatal(err)
			}
			c.wantValue(owner, "k", "decided")
			time.Sleep(10 * time.Second) // until the first repair has been in vain
		}
	})
}

// A proposer that fetches the newest records from a process which is about to drop them, as it has promised nothing,
// keeps its own.
func TestFetchedFromWhoDrops(t *testing.T) {
	fetchesNothing(t, 1, func(other disk, v node.Version) error {
		_, err := other.Drop([]node.Entry{{Key: []byte("k"), Version: v}})
		return err
	})
}

// A proposer whose store somebody has filled since it looked fetches nothing: what others have besides may be left from
// an older owner.
func TestFilledMeanwhile(t *testing.T) {
	fetchesNothing(t, 0, func(other disk, v node.Version) error {
		left := node.Record{Key: []byte("k"), Value: []byte("of an older owner"), Version: node.Version{Time: v.Time + 1, Origin: v.Origin}}
		_, err := other.Apply([]node.Record{left})
		return err
	})
}

// fetchesNothing has a proposer fetch records from a member that has changed the one of a key. They seem to be newer by
// so many epochs than the own ones.
func fetchesNothing(t *testing.T, epochs uint64, change func(other disk, v node.Version) error) {
	inCluster(t, 383, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 1)
		c.put(procs[0], "k", "v")
		c.converge(time.Minute)
		place := procs[0].disk().rule.Of([]byte("k"))
		at := ring.Arc{After: place.Prev(), Through: place}
		other, here := c.holdings(procs[1], at)
		filled := here[0].Deed.Filled
		filled.Epoch += epochs
		v, err := procs[0].disk().Version([]byte("k"))
		if err := cmp.Or(err, change(procs[1].disk(), v)); err != nil {
			c.t.Fatal(err)
		}
		if err := procs[0].CopyFrom(c.t.Context(), other, at, filled); err != nil {
			c.t.Fatal(err)
		}
		if now, err := procs[0].disk().Version([]byte("k")); err != nil || now != v {
			c.t.Errorf("it has version %v, %v; want %v", now, err, v)
		}
	})
}

// returning is the network of a process that was alone, and meets the others again while it copies from one of them.
type returning struct {
	*wire
	back *atomic.Bool
	meet func()
}

func (r returning) Digest(ctx context.Context, to ring.Ref, arcs []ring.Arc) ([]node.Summary, error) {
	if r.from == "10.0.0.1:7400" && r.back.CompareAndSwap(true, false) {
		r.meet()
	}
	return r.wire.Digest(context.WithoutCancel(ctx), to, arcs)
}

// A process that was cut off from all others takes the whole ring for its own. Once it is back, its keys do not stay
// closed until it has copied everybody's, nor does it call closed what others serve meanwhile.
func TestBackFromSolitude(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.HealInterval = time.Hour // it meets others when the test says so
	inCluster(t, 5, cfg, func(c *cluster) {
		var procs []*process
		var back atomic.Bool
		meet := func() {
			if closed := c.closed(); len(closed) > 0 { // others serve its keys until it is elected
				c.t.Errorf("%v", closed)
			}
			procs[0].Meet(c.t.Context(), procs[1].addr)
			time.Sleep(time.Minute) // until the ring has taken back what is not its
		}
		c.peers = func(w *wire) node.Peers { return returning{w, &back, meet} }
		procs = c.bootstrap(12, 1)
		keys := c.putMany(600)
		c.copies(time.Minute, keys)
		cut := func(err error) {
			c.setFault(procs[0].addr, err)
			for _, p := range procs[1:] {
				c.setFault(procs[0].addr+">"+p.addr, err)
			}
		}
		cut(node.ErrUnreachable)
		time.Sleep(2 * time.Minute)
		if !procs[0].Status().Nodes[0].View.Arc().IsFull() {
			c.t.Fatal("it is not alone")
		}
		c.clearMoved()
		back.Store(true)
		cut(nil)
		c.converge(2 * time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		if n := c.moved[procs[0].addr]; back.Load() || n > len(keys)/4 {
			c.t.Errorf("it got %d of %d records", n, len(keys))
		}
	})
}
