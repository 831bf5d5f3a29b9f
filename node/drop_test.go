package node_test

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// gauged is a store that reports the statistics of a disk, in which each tombstone takes 100 MiB.
type gauged struct {
	node.Store
	free atomic.Int64
}

func (g *gauged) Stats() node.StoreStats {
	stats := g.Store.Stats()
	stats.FreeBytes, stats.TombstoneBytes = g.free.Load(), stats.Tombstones*100<<20
	return stats
}

// setFree sets the free space of servers with gauged stores.
func setFree(mib int64, procs ...*process) {
	for _, p := range procs {
		p.store.(*gauged).free.Store(mib << 20)
	}
}

// scarce is the free space, in MiB, at which one tombstone threatens a gauged store.
const scarce = 100

// withGauges starts n servers with gauged stores that have plenty of space.
func (c *cluster) withGauges(n int, placement ring.Placement) (procs []*process) {
	for i := range n {
		id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 1}
		procs = append(procs, c.restart(id, fmt.Sprintf("10.0.0.%d:7400", i+1), &gauged{Store: store.NewMemory()}))
		procs[i].SetPlacement(placement)
	}
	setFree(1<<20, procs...)
	c.assemble(procs)
	c.converge(time.Minute)
	return procs
}

// doomed is the key that the tests of this file delete while a replica is down. A prefixCache caches it.
const doomed = "condemned"

// dropRing is a ring whose servers all store the key doomed. The first server owns the key.
type dropRing struct {
	*cluster
	procs []*process
}

func dropConfig() node.Config {
	cfg := node.DefaultConfig()
	cfg.TombstoneGrace = time.Minute
	return cfg
}

func inDropRing(t *testing.T, cfg node.Config, prepare func(*cluster), f func(r *dropRing)) {
	t.Helper()
	inCluster(t, 74, cfg, func(c *cluster) {
		if prepare != nil {
			prepare(c)
		}
		c.put(c.withGauges(cfg.Replicas, ring.BySHA256)[0], doomed, "old")
		time.Sleep(time.Second)
		f(&dropRing{c, c.group(doomed)})
	})
}

// deleteWithout kills servers, and then deletes the key.
func (r *dropRing) deleteWithout(dead ...*process) {
	for _, p := range dead {
		r.kill(p)
	}
	r.ideal(time.Minute)
	r.do(r.all()[0], node.Op{Kind: node.OpDelete, Key: []byte(doomed)})
}

// drop kills a server, and has it dropped for the sake of the key's tombstone.
func (r *dropRing) drop(dead *process) {
	r.t.Helper()
	r.deleteWithout(dead)
	setFree(scarce, r.all()...)
	r.awaitNoRecord()
}

func (r *dropRing) awaitNoRecord() {
	r.t.Helper()
	r.eventually(2*time.Minute, func() error {
		if at := r.with([]byte(doomed)); len(at) > 0 {
			return fmt.Errorf("%v have a record of the deleted key", at)
		}
		return nil
	})
}

// promiseAt returns a server's promise for a ring position.
func (r *dropRing) promiseAt(p *process, at ring.ID) node.Promise {
	promises, _ := p.store.Deeds() // an in-memory store never fails
	return promises[slices.IndexFunc(promises, func(d node.Promise) bool { return d.Arc.Contains(at) })]
}

// wantReplicas checks the size of the key's replica set.
func (r *dropRing) wantReplicas(want int, when string) {
	r.t.Helper()
	key := []byte(doomed)
	if got := len(r.promiseAt(ownerOf(r.cluster, key), ring.Hash(key)).Group); got != want {
		r.t.Fatalf("%s: the key has %d replicas, want %d", when, got, want)
	}
}

// bringBack restarts a server with the given store.
func (r *dropRing) bringBack(p *process, st node.Store) *process {
	r.t.Helper()
	via := r.all()[0]
	p = r.restart(p.id, p.addr, st)
	if err := p.Join(r.t.Context(), []string{via.addr}); err != nil {
		r.t.Fatal(err)
	}
	return p
}

// staysDeleted reads the key through every server for a while, and returns the error of the last read.
func (r *dropRing) staysDeleted() (err error) {
	r.t.Helper()
	for pause := time.Millisecond; pause < 10*time.Second; pause += pause / 2 {
		time.Sleep(pause)
		for _, p := range r.all() {
			var got node.Result
			if got, err = p.Do(r.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(doomed)}); got.Found {
				r.t.Fatalf("the deleted key is back at %s", p.addr)
			}
		}
	}
	return err
}

// wantRefilled checks that the key stays deleted, and gets a replica on every server.
func (r *dropRing) wantRefilled() {
	r.t.Helper()
	if err := r.staysDeleted(); err != nil {
		r.t.Fatal(err)
	}
	r.awaitNoRecord()
	r.converge(time.Minute)
	r.wantReplicas(len(r.all()), "after the refill")
}

// A replica that is down stays in its set unless a drop is both necessary and useful. It can then restore a quorum.
func TestDeadReplicaStays(t *testing.T) {
	inDropRing(t, dropConfig(), nil, func(r *dropRing) {
		setFree(scarce, r.procs...)
		r.deleteWithout(r.procs[2])
		time.Sleep(r.cfg.TombstoneGrace / 2)
		r.wantReplicas(3, "while the tombstone is too young for a purge")
		setFree(1<<20, r.procs...)
		time.Sleep(3 * r.cfg.TombstoneGrace)
		r.wantReplicas(3, "while the stores have room")
		r.kill(r.procs[1])
		r.ideal(time.Minute)
		r.bringBack(r.procs[2], r.procs[2].store)
		if err := r.staysDeleted(); err != nil {
			r.t.Fatal(err)
		}
	})
}

// The store of either survivor causes a drop, but only in the key range whose tombstones are waiting.
func TestDeadReplicaIsDropped(t *testing.T) {
	for _, c := range []struct{ dead, threatened int }{{2, 0}, {2, 1}, {0, 2}} {
		inDropRing(t, dropConfig(), nil, func(r *dropRing) {
			dead := r.procs[c.dead]
			r.deleteWithout(dead)
			setFree(scarce, r.procs[c.threatened])
			r.awaitNoRecord()
			r.wantReplicas(2, "after the purge")
			other := r.group(doomed)[1]
			if got := len(r.promiseAt(other, other.Nodes()[0].ID).Group); got != 3 {
				r.t.Errorf("a key range without tombstones has %d replicas, want 3", got)
			}
			keys := r.putMany(20)
			r.bringBack(dead, dead.store)
			r.wantRefilled()
			r.copies(time.Minute, keys)
			if n := r.outdated.Load(); n > 0 {
				r.t.Errorf("%d reports of an outdated disk, although none was rolled back", n)
			}
		})
	}
}

// A cache cannot wait for the grace period of the tombstone, or for that of the replica.
func TestDropForACache(t *testing.T) {
	inDropRing(t, dropConfig(), func(c *cluster) { c.cache, c.stored = prefixCache{}, 1<<40 }, func(r *dropRing) {
		setFree(scarce, r.procs...)
		r.deleteWithout(r.procs[2])
		time.Sleep(3 * time.Second)
		r.purgeEarly()
		r.wantRecords([]byte(doomed), 0)
	})
}

// "With a write quorum of W, the write survives the simultaneous loss of W-1 servers or disks."
func TestDropLeavesEnoughReplicas(t *testing.T) {
	tests := []struct {
		writeQuorum, readQuorum int
		want                    []int // after each failure
	}{{0, 0, []int{4, 4}}, {3, 0, []int{4, 3}}, {3, 4, []int{4, 4}}, {1, 1, []int{4, 3, 3}}}
	for _, c := range testtier.Pick(tests[1:2], tests) {
		cfg := dropConfig()
		cfg.Replicas, cfg.WriteQuorum, cfg.ReadQuorum = 5, c.writeQuorum, c.readQuorum
		inDropRing(t, cfg, nil, func(r *dropRing) {
			setFree(scarce, r.procs...)
			for i, want := range c.want {
				r.deleteWithout(r.procs[4-i])
				time.Sleep(2 * cfg.TombstoneGrace)
				r.wantReplicas(want, fmt.Sprintf("%+v, after failure %d", c, i+1))
			}
		})
	}
}

// A dropped replica cannot restore the quorum. A forced election then keeps all writes of the remaining replica, even if
// the dropped server is the candidate.
func TestForcedElectionAfterADrop(t *testing.T) {
	for _, dead := range []int{0, 2} {
		inDropRing(t, dropConfig(), nil, func(r *dropRing) {
			r.drop(r.procs[dead])
			keys := r.putMany(20)
			r.kill(r.procs[1])
			r.ideal(time.Minute)
			r.bringBack(r.procs[dead], r.procs[dead].store)
			wantIs(r.t, "a read without the second survivor", r.staysDeleted(), node.ErrKeysClosed)
			for _, p := range r.all() {
				if got, _ := p.Do(r.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(doomed), Level: node.LevelOne}); got.Found {
					r.t.Errorf("a read at level one through %s finds the deleted key", p.addr)
				}
			}
			r.eventually(time.Minute, func() error {
				for _, p := range r.all() {
					if err := p.Recover(r.t.Context(), ring.FullArc()); err != nil && !errors.Is(err, node.ErrInvalid) {
						return err
					}
				}
				return nil
			})
			r.wantRefilled()
			r.wantAll(keys)
		})
	}
}

// The dropped server and a survivor with an old snapshot are a majority of the old replica set. They must not elect an
// owner among themselves while the other survivor responds.
func TestSnapshotAfterADrop(t *testing.T) {
	inDropRing(t, dropConfig(), nil, func(r *dropRing) {
		old, snapshot := r.procs[1], store.NewMemory()
		promises, err := old.store.Deeds()
		record, _, getErr := old.store.Get([]byte(doomed))
		_, putErr := snapshot.Apply([]node.Record{record})
		if err := errors.Join(err, getErr, putErr, snapshot.SetBirth(old.store.Birth()), snapshot.SetDeeds(nil, promises)); err != nil {
			r.t.Fatal(err)
		}
		r.drop(r.procs[0])
		r.kill(old)
		r.ideal(time.Minute)
		r.setFar(r.procs[2].addr, 20*time.Millisecond)
		r.bringBack(r.procs[0], r.procs[0].store)
		r.bringBack(old, snapshot)
		r.wantRefilled()
	})
}

// slowToFill is a store that takes 20 ms for each record that is copied to it.
type slowToFill struct{ node.Store }

func (s slowToFill) Replace(records []node.Record, stored []node.Version) ([]bool, error) {
	time.Sleep(time.Duration(len(records)) * 20 * time.Millisecond)
	return s.Store.Replace(records, stored)
}

// A refill can take longer than a cache has room for its tombstones. The elections of the purges must not keep the
// refill from ending either. The server returns either after its drop, or at once but without its data.
func TestPurgesContinueDuringTheRefill(t *testing.T) {
	tests := []struct {
		dead    int
		dropped bool
	}{{0, true}, {2, true}, {0, false}, {2, false}}
	for _, c := range testtier.Pick(tests[1:3], tests) {
		cfg := dropConfig()
		cfg.BatchRecords = 16
		inDropRing(t, cfg, func(c *cluster) { c.cache = prefixCache{} }, func(r *dropRing) {
			dead, via := r.procs[c.dead], r.procs[1]
			arc := r.promiseAt(via, ring.Hash([]byte(doomed))).Arc
			keys := 0
			nextKey := func() string {
				for keys++; !arc.Contains(ring.Hash(fmt.Append(nil, "c", keys))); {
					keys++
				}
				return fmt.Sprint("c", keys)
			}
			for range 400 {
				r.put(via, nextKey(), "v")
			}
			if c.dropped {
				r.drop(dead)
			} else {
				r.deleteWithout(dead)
			}
			back := r.bringBack(dead, slowToFill{store.NewMemory()})
			r.setFar(back.addr, 200*time.Millisecond) // Each comparison then spans the election of a purge.
			setFree(scarce, via)
			time.Sleep(3 * time.Second)
			rounds, ballots := 0, make(map[node.Ballot]bool)
			for ; r.promiseAt(back, arc.Through).Filled.IsZero(); rounds++ {
				ballots[r.promiseAt(back, arc.Through).Promised] = true
				for range 4 {
					r.do(via, node.Op{Kind: node.OpDelete, Key: []byte(nextKey())})
				}
				time.Sleep(400 * time.Millisecond) // so that the purge does not overtake the forwarded tombstones
				for range 8 {
					for _, p := range r.all() {
						p.PurgeEvicted(r.t.Context())
					}
				}
				if kept := back.store.Stats().Tombstones; kept > 20 {
					r.t.Fatalf("%+v: the server that is being filled keeps %d purged tombstones", c, kept)
				}
				if left := via.store.Stats().Tombstones; left > 20 || rounds > 300 {
					r.t.Fatalf("%+v: after %d rounds, %d tombstones are left, and the refill has not ended", c, rounds, left)
				}
			}
			if rounds < 10 || len(ballots) > 4 {
				r.t.Errorf("%+v: the refill took %d rounds and %d ballots, want a long one that is not restarted", c, rounds, len(ballots))
			}
			r.wantRefilled()
		})
	}
}

// unrefillable is a store that cannot remove the key doomed until it is released, so its refill does not end.
type unrefillable struct {
	node.Store
	released atomic.Bool
}

func (s *unrefillable) Drop(entries []node.Entry) (int, error) {
	if !s.released.Load() {
		return 0, node.ErrStore
	}
	return s.Store.Drop(entries)
}

// duringRefill runs f while a dropped server is back, and still has the deleted key.
func duringRefill(t *testing.T, f func(r *dropRing, back *process, finish func())) {
	inDropRing(t, dropConfig(), nil, func(r *dropRing) {
		r.drop(r.procs[1])
		st := &unrefillable{Store: r.procs[1].store}
		back := r.bringBack(r.procs[1], st)
		time.Sleep(10 * time.Second)
		r.wantRecords([]byte(doomed), 1)
		f(r, back, func() { st.released.Store(true) })
	})
}

func TestLevelOneAfterADrop(t *testing.T) {
	duringRefill(t, func(r *dropRing, _ *process, _ func()) {
		r.hearAll()
		for _, p := range r.all() {
			if got, _, _ := r.read(p, doomed, node.LevelOne); got.Found {
				r.t.Errorf("a read through %s finds the deleted key", p.addr)
			}
		}
	})
}

// A restore takes the newest record from any backup, so a good backup must not have a key whose tombstone is gone.
func TestBackupWaitsForTheRefill(t *testing.T) {
	duringRefill(t, func(r *dropRing, back *process, finish func()) {
		nothing := func() error { return nil }
		wantIs(r.t, "a backup during the refill", back.Backup(r.t.Context(), time.Second, nothing, nothing), node.ErrNotCaughtUp)
		finish()
		if err := back.Backup(r.t.Context(), time.Minute, nothing, nothing); err != nil {
			r.t.Error(err)
		}
		r.wantRecords([]byte(doomed), 0)
	})
}

// A partitioned server can miss both the election that drops it and the one that adds it again. It must not attest that
// a request from that time was never applied.
func TestDroppedReplicaIsNoWitness(t *testing.T) {
	inDropRing(t, dropConfig(), nil, func(r *dropRing) {
		ctx, p := r.t.Context(), r.procs[2]
		witness := func() bool {
			found, err := p.Fetch(ctx, node.Member{}, node.Ballot{}, []node.Want{{Key: []byte(doomed), Request: node.RequestID{1}, Age: time.Second}})
			if err != nil {
				r.t.Fatal(err)
			}
			return !found[0].Young
		}
		if !witness() {
			r.t.Fatal("the replica is not a witness before the drop")
		}
		added := r.promiseAt(p, ring.Hash([]byte(doomed)))
		added.Synced, added.SyncedMembers = node.Ballot{Epoch: added.Promised.Epoch + 1}, added.Group[:2]
		added.Settled.Epoch = added.Promised.Epoch + 2
		added.Filled = added.Settled
		_, err := p.Grant(ctx, node.Member{}, added.Settled, []ring.Arc{added.Arc})
		if err := errors.Join(err, p.Settle(ctx, node.Member{}, []node.Promise{added})); err != nil {
			r.t.Fatal(err)
		}
		if witness() {
			r.t.Error("the replica is a witness for the time in which it was dropped")
		}
	})
}
