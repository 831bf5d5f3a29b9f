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

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// closed returns the key ranges that the servers report as unavailable.
func (c *cluster) closed() (all []*node.ClosedError) {
	for _, p := range c.all() {
		for _, n := range p.Status().Nodes {
			all = append(all, n.Closed...)
		}
	}
	return all
}

// If two servers fail within the grace period, exactly the key ranges that both replicate become unavailable. The
// errors and the status name those servers. Recover makes the ranges available with the surviving replicas.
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
		c.eventually(10*time.Second, func() error { // an owner finds its ranges without a quorum one at a time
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

// If two servers fail with enough time in between to replace the first, all keys stay available. There is little data
// to copy, so the grace period is short.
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

// A leaving server serves its keys until other servers take over, even if several servers or all but one leave at once.
// No operation waits longer than an election takes, and afterward the remaining servers have all replicas.
func TestLeaveWithoutAGap(t *testing.T) {
	for _, size := range []struct{ ring, leave int }{{3, 1}, {6, 1}, {6, 2}, {6, 3}, {2, 1}, {3, 2}} {
		t.Run(fmt.Sprintf("%d of %d", size.leave, size.ring), func(t *testing.T) {
			if size.leave != 2 {
				testtier.FullOnly(t)
			}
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
				// A put may wait as for a server that steps aside, and then for the election after the next leave. A wait for
				// the old owner's writes to time out would take 250 ms.
				if longest > stepAsideGap-countPause+handoverTrips {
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

// deafToTheEnd drops the messages that tell the fifth server that a change of a replica set is complete.
type deafToTheEnd struct{ *wire }

func (w deafToTheEnd) Settle(ctx context.Context, to node.Member, promises []node.Promise) error {
	if to.Addr == "10.0.0.5:7400" && len(promises) > 0 && len(promises[0].Before) == 0 && promises[0].Filled.IsZero() {
		return node.ErrUnreachable
	}
	return w.wire.Settle(ctx, to, promises)
}

// A leaving server finds out by itself that it is no longer needed, even if the owners' messages are lost.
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

// A ring can grow from one server, and keeps all earlier writes as each server joins.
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

// An owner that was unreachable for long enough to be replaced does not return a value that has been overwritten since.
func TestReplacedOwner(t *testing.T) {
	inCluster(t, 330, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(5, 1)
		c.converge(time.Minute)
		c.put(procs[0], "k", "before")
		owner := ownerOf(c, []byte("k"))
		c.setFault(owner.addr, errSilent) // the owner does not notice that it is unreachable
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

// If a failed candidate has left replicas with a newer promise, the owner runs a new election and continues to serve.
func TestClaimantThatDiesHalfWay(t *testing.T) {
	for granted := 1; granted <= 3; granted++ {
		inCluster(t, uint64(340+granted), node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(3, 1)
			keys := c.putMany(50)
			for _, key := range keys[:25] { // from now on, these keys have a History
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

// A replica rejects an RPC that is addressed to another server at the same address, or to another generation of itself.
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

// Servers that restart at new addresses are still the same replicas, so no owner waits for the old addresses, and
// nothing is copied. That holds for one server and for all, even if they have swapped addresses.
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
				if n > 5 && all { // a replica may have missed a few writes when it was killed
					c.t.Errorf("%d records were copied to %s", n, addr)
				}
			}
			c.wantAll(keys)
		})
	}
}

var errLost = errors.New("lost on the way")

// picky is a network that drops some Grant and Settle RPCs.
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

// holdings returns a server's identity as a replica, and its state for a key range.
func (c *cluster) holdings(p *process, arc ring.Arc) (node.Member, []node.Holding) {
	c.t.Helper()
	g, err := p.Grant(c.t.Context(), node.Member{}, node.Ballot{}, []ring.Arc{arc})
	if err != nil {
		c.t.Fatal(err)
	}
	return g.Member, g.Holdings
}

// A candidate fails after it has begun to move the two halves of a key range to two new replica sets. The node to which
// the ring assigns the range completes that change, although it is in neither new set. For the half whose new set
// cannot receive the records, the change stays unfinished, and the old set still counts.
func TestChangesThatOthersHaveBegun(t *testing.T) {
	inCluster(t, 380, node.DefaultConfig(), func(c *cluster) {
		var cut atomic.Bool
		var group []node.Member // the new replica set that cannot be synchronized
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

// A node completes another candidate's change of two of the three replicas. It serves nothing until a majority of the
// old replica set has promised its ballot and has stored the new set. Until then, the old set could still elect another
// owner.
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

// A deposed owner may have left a record on one replica, with a newer version than the value that was committed since.
// An election must ignore that record.
func TestLeftoversDoNotCount(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.SettleDelay = time.Minute // only elections copy records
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
		for _, without := range []bool{true, false} { // whether the election runs without the replica that has the leftover record
			cut.Store(without)
			if !without {
				c.setFar(others[1].addr, 50*time.Millisecond) // so that the replica with the leftover record is part of the quorum
			}
			if _, err := owner.Grant(c.t.Context(), node.Member{}, later(1), []ring.Arc{at}); err != nil {
				c.t.Fatal(err)
			}
			c.wantValue(owner, "k", "decided")
			time.Sleep(10 * time.Second) // until the first repair has failed
		}
	})
}

// A candidate copies the newest records from a server that has promised it nothing, and that drops those records at the
// same moment. The candidate must keep its own records.
func TestFetchedFromWhoDrops(t *testing.T) {
	fetchesNothing(t, 1, func(other disk, v node.Version) error {
		_, err := other.Drop([]node.Entry{{Key: []byte("k"), Version: v}})
		return err
	})
}

// If an owner has synchronized a candidate's store since the survey, the candidate copies nothing. Any additional
// records on other replicas may be left over from an older owner.
func TestFilledMeanwhile(t *testing.T) {
	fetchesNothing(t, 0, func(other disk, v node.Version) error {
		left := node.Record{Key: []byte("k"), Value: []byte("of an older owner"), Version: node.Version{Time: v.Time + 1, Origin: v.Origin}}
		_, err := other.Apply([]node.Record{left})
		return err
	})
}

// fetchesNothing changes a key's record on one replica, lets a candidate catch up from that replica, and checks that
// the candidate's record is unchanged. The replica's ballot appears to be newer than the candidate's by the given
// number of epochs.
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

// returning is the network of a server that was isolated, and that rejoins the ring while it is copying records from a
// peer.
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

// An isolated server assumes that it owns the whole ring. When it returns, it does not copy all keys of the ring before
// it serves its own. Nor does it report keys as unavailable that other servers are serving.
func TestBackFromSolitude(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.HealInterval = time.Hour // the rings merge only when the test calls Meet
	inCluster(t, 5, cfg, func(c *cluster) {
		var procs []*process
		var back atomic.Bool
		meet := func() {
			if closed := c.closed(); len(closed) > 0 { // other servers serve its keys until it is elected
				c.t.Errorf("%v", closed)
			}
			procs[0].Meet(c.t.Context(), procs[1].addr)
			time.Sleep(time.Minute) // until the ring has reassigned the keys of the other servers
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
