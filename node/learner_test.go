package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// In these tests, clients write faster than a server copies stored records. A server that rejects writes while it
// catches up therefore never finishes, and an election that copies a key range takes seconds.
const (
	coldRecordTime = 20 * time.Millisecond
	writeInterval  = 10 * time.Millisecond

	// An election waits up to 500 ms for the old owner (see Owner.ownerTimeout), and then proceeds like any handover.
	// Copying the 300 cold records would take 6 s.
	shortElection = 500*time.Millisecond + handoverGap
)

// busyRing is a ring whose keys all belong to one virtual node, as in a single-shard database.
type busyRing struct {
	*cluster
	servers []*process // in ring order, starting with the owner
	keys    []string
	arc     ring.Arc

	released atomic.Bool                           // the servers decline handovers, as those of an earlier release do
	refusals atomic.Int32                          // the number of handover requests that will get the response NotServing
	lossy    atomic.Pointer[process]               // Apply RPCs to this server fail
	onSettle atomic.Pointer[func(node.Promise)]    // called before each Settle RPC
	onApply  atomic.Pointer[func(fill bool) error] // called before each Apply RPC, which fails with its error
}

// coldCopies is a network on which each record takes coldRecordTime, unless it has only just been written.
type coldCopies struct {
	*wire
	ring *busyRing
}

func waitIfCold(r *node.Record) {
	if !r.Version.IsZero() && time.Since(time.UnixMilli(r.Version.Millis())) > 100*time.Millisecond {
		time.Sleep(coldRecordTime)
	}
}

func (w coldCopies) Apply(ctx context.Context, to node.Member, by node.Ballot, records []node.Record, replaces []node.Version) ([]node.Version, error) {
	if p := w.ring.lossy.Load(); p != nil && p.addr == to.Addr {
		return nil, node.ErrNotReady
	}
	if f := w.ring.onApply.Load(); f != nil {
		if err := (*f)(replaces != nil); err != nil {
			return nil, err
		}
	}
	for i := range records {
		waitIfCold(&records[i])
	}
	return w.wire.Apply(ctx, to, by, records, replaces)
}

func (w coldCopies) Fetch(ctx context.Context, to node.Member, by node.Ballot, wants []node.Want) ([]node.Found, error) {
	found, err := w.wire.Fetch(ctx, to, by, wants)
	for i := range found {
		waitIfCold(&found[i].Record)
	}
	return found, err
}

func (w coldCopies) Handover(ctx context.Context, to node.Member, req contract.HandoverRequest) (contract.HandoverState, error) {
	if w.ring.released.Load() {
		return contract.HandoverDeclined, nil
	}
	if left := w.ring.refusals.Add(-1); left >= 0 {
		return contract.HandoverNotServing, nil
	}
	return w.wire.Handover(ctx, to, req)
}

// Do loses the response of a server that is killed meanwhile, which would otherwise still report its own shutdown.
func (w coldCopies) Do(ctx context.Context, to ring.Ref, op node.Op) (node.Result, error) {
	r, err := w.wire.Do(ctx, to, op)
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	if killed := w.c.fault[to.Addr]; killed != nil {
		return node.Result{}, killed
	}
	return r, err
}

func (w coldCopies) Settle(ctx context.Context, to node.Member, promises []node.Promise) error {
	if f := w.ring.onSettle.Load(); f != nil {
		(*f)(promises[0])
	}
	return w.wire.Settle(ctx, to, promises)
}

// inBusyRing creates some servers, and stores 300 keys that the first one owns once it is in the ring. The servers with
// the indexes in late have not joined yet.
func inBusyRing(t *testing.T, cfg node.Config, servers int, late []int, f func(r *busyRing)) {
	cfg.BatchRecords = 16
	inCluster(t, 740, cfg, func(c *cluster) {
		r := &busyRing{cluster: c}
		c.stored = 1 << 30 // A replica that is down stays in its set.
		c.peers = func(w *wire) node.Peers { return coldCopies{w, r} }
		for range servers {
			r.servers = append(r.servers, c.start(1))
		}
		slices.SortFunc(r.servers, func(a, b *process) int { return a.Nodes()[0].ID.Compare(b.Nodes()[0].ID) })
		r.arc = ring.Arc{After: r.servers[servers-1].Nodes()[0].ID, Through: r.servers[0].Nodes()[0].ID}
		var founders []*process
		for i, p := range r.servers {
			if !slices.Contains(late, i) {
				founders = append(founders, p)
			}
		}
		c.assemble(founders)
		for i := 0; len(r.keys) < 300; i++ {
			if key := fmt.Sprint("key", i); r.arc.Contains(ring.Hash([]byte(key))) {
				r.keys = append(r.keys, key)
				c.put(founders[0], key, "first")
			}
		}
		time.Sleep(time.Second)
		f(r)
	})
}

// last returns the server that the clients use. No test stops it.
func (r *busyRing) last() *process { return r.servers[len(r.servers)-1] }

func (r *busyRing) enter(i int) {
	r.t.Helper()
	if err := r.servers[i].Join(r.t.Context(), []string{r.last().addr}); err != nil {
		r.t.Fatal(err)
	}
}

func (r *busyRing) bringBack(i int, s node.Store) {
	r.t.Helper()
	r.servers[i] = r.restart(r.servers[i].id, r.servers[i].addr, s)
	r.enter(i)
}

func (r *busyRing) overwriteAll(value string) {
	r.t.Helper()
	for _, key := range r.keys {
		r.put(r.last(), key, value)
	}
}

// lacking returns for how many keys two servers have different versions.
func (r *busyRing) lacking(p, other *process) (n int) {
	for _, key := range r.keys {
		a, _ := p.disk().Version([]byte(key))
		b, _ := other.disk().Version([]byte(key))
		if a != b {
			n++
		}
	}
	return n
}

// underLoad runs f while a client writes, and waits until all servers report that their replicas are in sync. It then
// checks that the report is true, and that no write has failed, has been lost, or has taken longer than the limit.
func (r *busyRing) underLoad(limit time.Duration, f func()) {
	r.t.Helper()
	var stop atomic.Bool
	var client sync.WaitGroup
	var longest time.Duration
	written := make(map[string]string)
	via := r.last()
	client.Go(func() {
		for i := 0; !stop.Load(); i++ {
			key, value, began := r.keys[i%len(r.keys)], fmt.Sprint(i), time.Now()
			if _, err := via.Do(r.t.Context(), node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte(value)}); err != nil {
				r.t.Errorf("write %d: %v", i, err)
				return
			}
			written[key], longest = value, max(longest, time.Since(began))
			time.Sleep(writeInterval - time.Since(began))
		}
	})
	end := func() {
		stop.Store(true)
		client.Wait()
	}
	defer end()
	f()
	r.converge(2 * time.Minute)
	end()
	if longest > limit {
		r.t.Errorf("a write took %v, want at most %v", longest, limit)
	}
	time.Sleep(10 * delay) // for the slowest replica
	owner := ownerOf(r.cluster, []byte(r.keys[0]))
	_, holdings := r.holdings(owner, r.arc)
	for _, p := range r.all() {
		isReplica := slices.ContainsFunc(holdings[0].Deed.Group, func(m node.Member) bool { return m.Addr == p.addr })
		if n := r.lacking(p, owner); isReplica && n > 0 {
			r.t.Errorf("%s is reported as in sync, but lacks %d records", p.addr, n)
		}
	}
	for key, value := range written {
		r.wantValue(via, key, value)
	}
}

// A server that returns gets its records while clients write, and its election does not keep them waiting.
func TestReturnUnderLoad(t *testing.T) {
	for _, test := range []struct {
		name            string
		server          int
		graceful, empty bool
	}{
		{name: "owner after a crash"},
		{name: "owner after a shutdown", graceful: true}, // It has the ballot of its successor, but not the writes.
		{name: "owner without its disk", empty: true},
		{name: "replica after a crash", server: 1},
		{name: "replica without its disk", server: 1, empty: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.server != 0 || test.empty {
				testtier.FullOnly(t)
			}
			inBusyRing(t, node.DefaultConfig(), 3, nil, func(r *busyRing) {
				p := r.servers[test.server]
				if test.graceful {
					if err := p.StepAside(r.t.Context()); err != nil {
						r.t.Fatal(err)
					}
					time.Sleep(3 * time.Second)
				}
				r.kill(p)
				r.overwriteAll("missed")
				s := p.store
				if test.empty {
					s = store.NewMemory()
				}
				r.underLoad(shortElection, func() { r.bringBack(test.server, s) })
			})
		})
	}
}

// A server that has lost its whole data directory returns with a new ID. Nobody waits for its former identity.
func TestWipedServerIsRefilledAtOnce(t *testing.T) {
	inCluster(t, 742, node.DefaultConfig(), func(c *cluster) {
		c.stored = 1 << 30 // for the longest grace period
		procs := c.bootstrap(3, 4)
		keys := c.putMany(50)
		c.kill(procs[2])
		time.Sleep(5 * time.Second)
		wiped := c.restart(node.Identity{Process: [16]byte{9}, VNodes: 4}, procs[2].addr, store.NewMemory())
		if err := wiped.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
			c.t.Fatal(err)
		}
		c.copies(10*time.Second, keys)
	})
}

// During a bulk copy, an owner forwards its writes in bursts, and loses none of them.
func TestBulkCopyHoldsForwardedWrites(t *testing.T) {
	inBusyRing(t, node.DefaultConfig(), 3, nil, func(r *busyRing) {
		for i, added := 0, 0; added < 800; i++ {
			if key := fmt.Sprint("more", i); r.arc.Contains(ring.Hash([]byte(key))) {
				r.put(r.last(), key, "first")
				added++
			}
		}
		r.kill(r.servers[1])
		var fills atomic.Int32
		count := func(fill bool) error {
			if fill {
				fills.Add(1)
			}
			return nil
		}
		r.onApply.Store(&count)
		r.bringBack(1, store.NewMemory())
		time.Sleep(5 * time.Second) // The copy takes over 20 s.
		before := fills.Load()
		r.overwriteAll("forwarded")
		if sent := int(fills.Load() - before); before == 0 || sent > len(r.keys)/10 {
			r.t.Errorf("%d RPCs before and %d during %d writes", before, sent, len(r.keys))
		}
		r.underLoad(shortElection, func() {})
	})
}

// A ring grows from three servers to five, and shrinks again. Each change replaces a majority of the replica set.
func TestGrowAndShrinkUnderLoad(t *testing.T) {
	testtier.FullOnly(t)
	for _, late := range [][]int{{0, 1}, {1, 2}, {0, 2}} {
		t.Run(fmt.Sprint(late), func(t *testing.T) {
			inBusyRing(t, node.DefaultConfig(), 5, late, func(r *busyRing) {
				r.underLoad(shortElection, func() {
					for _, i := range late {
						r.enter(i)
					}
				})
				time.Sleep(time.Minute) // The former replicas drop their records.
				r.underLoad(shortElection, func() {
					var leaving sync.WaitGroup
					for _, i := range late {
						leaving.Go(func() {
							if err := r.servers[i].Leave(r.t.Context()); err != nil {
								r.t.Error(err)
							}
							r.kill(r.servers[i])
						})
					}
					leaving.Wait()
				})
			})
		})
	}
}

// If the ring reassigns keys just as their owner changes the replica set, the next candidate needs only one election.
func TestOwnerFinishesItsChangeBeforeAHandover(t *testing.T) {
	inBusyRing(t, node.DefaultConfig(), 5, []int{0, 1}, func(r *busyRing) {
		installing, joined := make(chan struct{}), make(chan struct{})
		signal := sync.OnceFunc(func() { close(installing) })
		onSettle := func(p node.Promise) {
			if p.Settled.Owner == r.servers[1].Nodes()[0].ID {
				signal()
				<-joined
			}
			if p.Settled.Owner == r.arc.Through && p.Group[0].Addr != r.servers[0].addr {
				r.t.Error("the candidate has run an election for the previous owner's replica set")
			}
		}
		r.onSettle.Store(&onSettle)
		r.enter(1)
		<-installing
		r.enter(0)
		close(joined)
		r.converge(time.Minute)
	})
}

// The election that adds two replicas does not have to copy the writes that the first one has missed since its fill.
func TestLearnerFallsBehindWhileAnotherIsFilled(t *testing.T) {
	inBusyRing(t, node.DefaultConfig(), 5, []int{1, 2}, func(r *busyRing) {
		owner, first := r.servers[0], r.servers[1]
		_, before := r.holdings(owner, r.arc)
		r.enter(1)
		r.enter(2)
		r.eventually(time.Minute, func() error {
			if r.lacking(r.servers[2], owner) == len(r.keys) {
				return errors.New("the second fill has not begun")
			}
			return nil
		})
		r.lossy.Store(first)
		for _, key := range r.keys[:100] {
			r.put(owner, key, "missed")
		}
		r.lossy.Store(nil)
		r.eventually(time.Minute, func() error {
			if _, now := r.holdings(owner, r.arc); now[0].Deed.Promised == before[0].Deed.Promised {
				return errors.New("the owner has not begun an election")
			}
			return nil
		})
		if n := r.lacking(first, owner); n > 0 {
			r.t.Errorf("the election began while a learner lacked %d records", n)
		}
	})
}

// If the owner fails or stops while the ring's candidate is still nearly empty, a replica serves the keys meanwhile.
func TestOwnerFailsDuringAHandover(t *testing.T) {
	for _, graceful := range []bool{false, true} {
		t.Run(fmt.Sprint("graceful=", graceful), func(t *testing.T) {
			inBusyRing(t, node.DefaultConfig(), 4, []int{0}, func(r *busyRing) {
				r.underLoad(shortElection, func() {
					r.enter(0)
					time.Sleep(200 * time.Millisecond)
					if graceful {
						soon, cancel := context.WithTimeout(r.t.Context(), time.Second)
						defer cancel()
						if err := r.servers[1].StepAside(soon); err != nil {
							r.t.Error(err)
						}
					}
					r.kill(r.servers[1])
				})
			})
		})
	}
}

// With five replicas, a failover does not need a successor that has the owner's ballot but has missed its writes.
func TestFailoverPastAReplicaThatIsBehind(t *testing.T) {
	testtier.FullOnly(t)
	cfg := node.DefaultConfig()
	cfg.Replicas = 5
	inBusyRing(t, cfg, 5, nil, func(r *busyRing) {
		r.setFault(r.servers[0].addr+">"+r.servers[1].addr, errLost)
		r.overwriteAll("missed")
		r.kill(r.servers[0])
		r.underLoad(shortElection, func() {})
	})
}

// A replica that restarts during a handover does not have to wait for its end.
func TestRepairDuringAHandover(t *testing.T) {
	inBusyRing(t, node.DefaultConfig(), 4, []int{0}, func(r *busyRing) {
		r.enter(0)
		r.kill(r.servers[2])
		r.put(r.servers[1], r.keys[0], "missed")
		time.Sleep(10 * delay)
		r.bringBack(2, r.servers[2].store)
		time.Sleep(5 * time.Second)
		if n := r.lacking(r.servers[2], r.servers[1]); n > 0 || r.servers[0].Owned() > 0 {
			r.t.Errorf("the replica lacks %d records, and the candidate owns %d key ranges", n, r.servers[0].Owned())
		}
	})
}

// Tombstones are purged during a long handover, which still ends, and the deleted key does not come back.
func TestPurgeDuringAHandover(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.TombstoneGrace, cfg.RepairRate, cfg.BatchBytes = time.Minute, 100, 1000
	inBusyRing(t, cfg, 4, []int{0}, func(r *busyRing) {
		candidate, owner, key := r.servers[0], r.servers[1], []byte(r.keys[0])
		r.enter(0)
		time.Sleep(time.Second)
		r.do(owner, node.Op{Kind: node.OpDelete, Key: key})
		time.Sleep(2 * cfg.TombstoneGrace)
		if at := r.with(key); slices.Contains(at, owner.addr) || candidate.Owned() > 0 {
			r.t.Errorf("the tombstone is on %v, and the candidate owns %d key ranges", at, candidate.Owned())
		}
		r.converge(5 * time.Minute)
		if at := r.with(key); len(at) > 0 {
			r.t.Errorf("after the handover, the key is on %v", at)
		}
	})
}

// The time of a handover does not count toward Config.ForgetDead, and the keys are not reported as unavailable.
func TestHandoverIsNoOutage(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.ForgetDead = 3 * time.Second
	inBusyRing(t, cfg, 4, []int{0}, func(r *busyRing) {
		r.enter(0)
		time.Sleep(4 * time.Second)
		for _, p := range r.servers[1:3] {
			r.setFault(r.servers[0].addr+">"+p.addr, errLost)
		}
		time.Sleep(600 * time.Millisecond)
		_, own := r.holdings(r.servers[0], r.arc)
		if promised := own[0].Deed.Promised; promised.Owner != r.servers[1].Nodes()[0].ID || len(r.closed()) > 0 {
			r.t.Errorf("after a brief loss of its quorum, the candidate has promised %v, and reports %v", promised, r.closed())
		}
	})
}

// An owner of an earlier release fills no candidate. The candidate then copies the records, and is elected in the end.
func TestReturnBesideAnEarlierRelease(t *testing.T) {
	inBusyRing(t, node.DefaultConfig(), 3, nil, func(r *busyRing) {
		r.released.Store(true)
		r.keys = r.keys[:60]
		r.kill(r.servers[0])
		r.overwriteAll("missed")
		r.underLoad(3*time.Second, func() { r.bringBack(0, r.servers[0].store) })
	})
}

// A learner gets the writes that succeed. It does not get a write that fails, and does not help it to a quorum.
func TestLearnerIsNoReplica(t *testing.T) {
	inBusyRing(t, node.DefaultConfig(), 4, []int{0}, func(r *busyRing) {
		learner, owner := r.servers[0], r.servers[1]
		r.enter(0)
		time.Sleep(200 * time.Millisecond)
		key := slices.MaxFunc(r.keys, func(a, b string) int { // The copy reaches this key last.
			return ring.Distance(r.arc.After, ring.Hash([]byte(a))).Compare(ring.Distance(r.arc.After, ring.Hash([]byte(b))))
		})
		r.put(owner, key, "committed")
		for _, p := range r.servers[2:] {
			r.setFault(owner.addr+">"+p.addr, errLost)
		}
		if _, err := owner.Do(r.t.Context(), node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte("failed")}); err == nil {
			r.t.Error("a write has succeeded with only the owner and a learner")
		}
		time.Sleep(100 * time.Millisecond)
		if rec, _, err := learner.disk().Get([]byte(key)); err != nil || string(rec.Value) != "committed" {
			r.t.Errorf("the learner has %q, %v", rec.Value, err)
		}
	})
}

// A learner keeps the newer of a copied and a forwarded record, whichever arrives first.
func TestCopyAndForwardedWriteInAnyOrder(t *testing.T) {
	inCluster(t, 741, node.DefaultConfig(), func(c *cluster) {
		p, ballot := c.bootstrap(3, 1)[0], later(1)
		if _, err := p.Grant(c.t.Context(), node.Member{}, ballot, []ring.Arc{ring.FullArc()}); err != nil {
			c.t.Fatal(err)
		}
		for _, step := range []struct {
			what                 string
			sent, replaces, want uint64
		}{
			{"the first record", 1, 0, 1},
			{"a forwarded write", 3, 0, 3},
			{"a copy that the write has overtaken", 2, 1, 3},
			{"a removal that the write has overtaken", 0, 1, 3},
			{"a copy that is newer than the write", 5, 1, 5},
			{"a forwarded write that the copy has overtaken", 4, 0, 5},
			{"a copy that names a leftover with a higher version", 2, 5, 2},
		} {
			records := []node.Record{{Key: []byte("k"), Version: node.Version{Time: step.sent}}}
			got, err := p.Apply(c.t.Context(), node.Member{}, ballot, records, []node.Version{{Time: step.replaces}})
			if err != nil || got[0].Time != step.want {
				c.t.Fatalf("after %s: got %v, %v; want version %d", step.what, got, err, step.want)
			}
		}
	})
}

// A repair succeeds only if the replica has the writes that it rejected during the copy, even if the feed lost them.
func TestRepairCoversRejectedWrites(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.SettleDelay = time.Minute // The test runs the repair.
	inBusyRing(t, cfg, 3, nil, func(r *busyRing) {
		owner, replica := r.servers[0], r.servers[1]
		r.setFault(owner.addr+">"+replica.addr, errLost)
		if _, err := owner.Grant(r.t.Context(), node.Member{}, later(1), []ring.Arc{r.arc}); err != nil {
			r.t.Fatal(err)
		}
		r.put(owner, r.keys[0], "after an election that the replica has missed")
		time.Sleep(time.Second)
		r.setFault(owner.addr+">"+replica.addr, nil)
		var fills atomic.Int32
		writeDuringCopy := func(fill bool) error {
			if !fill {
				return nil
			}
			if fills.Add(1) > 1 {
				return errLost
			}
			_, err := owner.Do(r.t.Context(), node.Op{Kind: node.OpPut, Key: []byte(r.keys[0]), Value: []byte("rejected")})
			return err
		}
		r.onApply.Store(&writeDuringCopy)
		err := owner.Repair(r.t.Context(), r.arc, nil)
		if n := r.lacking(replica, owner); err != nil || n > 0 || fills.Load() != 2 {
			r.t.Errorf("the repair returned %v after %d RPCs of the copy and the feed, and the replica lacks %d records", err, fills.Load(), n)
		}
	})
}

// The election before a purge of tombstones does not run while a voter is far behind.
func TestRenewalWaitsForAReplica(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.TombstoneGrace, cfg.RepairInterval, cfg.SettleDelay = time.Minute, time.Second, time.Minute
	inBusyRing(t, cfg, 3, nil, func(r *busyRing) {
		owner, replica := r.servers[0], r.servers[1]
		r.setFault(owner.addr+">"+replica.addr, errLost)
		r.overwriteAll("missed")
		r.do(owner, node.Op{Kind: node.OpDelete, Key: []byte(r.keys[0])})
		time.Sleep(cfg.TombstoneGrace)
		_, before := r.holdings(owner, r.arc)
		r.setFault(owner.addr+">"+replica.addr, nil)
		r.eventually(time.Minute, func() error {
			if _, now := r.holdings(owner, r.arc); now[0].Deed.Promised == before[0].Deed.Promised {
				return errors.New("the owner has not begun an election")
			}
			return nil
		})
		if n := r.lacking(replica, owner); n > 0 {
			r.t.Errorf("the election began while a replica lacked %d records", n)
		}
	})
}
