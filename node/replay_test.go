package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// The newest write of each key wins, and every value that its winner has not seen stays set aside.
func TestReplayKeepsNewestAndLosers(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.set(f.away, "shared", "1")
		f.redis(f.away, "incr counted")
		f.share(anyRecord, f.stores()...)
		for _, key := range []string{"displaced", "deleted", "expired"} {
			f.set(f.ring, key, "ring")
		}
		for _, key := range []string{"missing", "displaced", "beaten"} {
			f.set(f.away, key, "away")
		}
		f.redis(f.away, "set deleted away", "del deleted")
		f.redis(f.away, "set expired away px 100")
		f.set(f.away, keyspace.AccessPrefix+"revoked", "ab")
		f.set(f.ring, keyspace.AccessPrefix+"revoked", "bc")
		f.set(f.ring, "beaten", "ring")
		f.redis(f.ring, "incr counted")
		time.Sleep(time.Minute)
		f.comeBack()
		f.comeBack()
		for key, want := range map[string]string{
			"shared": "1", "counted": "2", "missing": "away", "displaced": "away", "beaten": "ring", keyspace.AccessPrefix + "revoked": "abc",
		} {
			f.wantValue(f.ring, key, want)
		}
		f.wantNoValue(f.ring, []byte("deleted"))
		f.wantNoValue(f.ring, []byte("expired"))
		time.Sleep(time.Hour)
		f.wantKept("beaten=away", "deleted=ring", "displaced=ring", "expired=ring")
	})
}

// A value that the ring has overwritten is no conflict, however often that happened after the forced election. A value
// that the ring has never seen is one.
func TestReplayDropsOverwrittenValues(t *testing.T) {
	inFork(t, true, func(f *fork) {
		for _, key := range []string{"before", "once", "busy", "deleted", "{tag}transaction", "both", "away"} {
			f.set(f.away, key, "shared")
		}
		f.share(anyRecord, f.stores()...)
		f.set(f.away, "both", "away")
		f.set(f.away, "away", "away")
		f.set(f.ring, "before", "ring")
		f.kill(f.peers[1])
		f.kill(f.peers[2])
		time.Sleep(time.Minute)
		f.recoverOn(f.ring)
		f.set(f.ring, "once", "ring")
		for i := range 3 * kv.MaxOutcomes {
			f.set(f.ring, "busy", fmt.Sprint(i))
			f.set(f.ring, "both", fmt.Sprint(i))
		}
		f.do(f.ring, node.Op{Kind: node.OpDelete, Key: []byte("deleted")})
		f.redis(f.ring, "set {tag}transaction ring", "set {tag}other ring")
		f.comeBack()
		f.wantValue(f.ring, "away", "away")
		f.wantKept("both=away")
	})
}

// A tombstone keeps only two outcomes of a key that was often overwritten. The value from before the forced election is
// still no conflict.
func TestTombstonesHaveShortHistories(t *testing.T) {
	inFork(t, true, func(f *fork) {
		writes := map[string]int{"calm": 3, "busy": 2 * kv.MaxOutcomes}
		for key := range writes {
			f.set(f.away, key, "shared")
		}
		f.share(anyRecord, f.stores()...)
		f.kill(f.peers[1])
		f.kill(f.peers[2])
		time.Sleep(time.Minute)
		f.recoverOn(f.ring)
		for key, count := range writes {
			for i := range count {
				f.set(f.ring, key, fmt.Sprint(i))
			}
		}
		time.Sleep(2 * time.Minute)
		for key := range writes {
			f.do(f.ring, node.Op{Kind: node.OpDelete, Key: []byte(key)})
			if r, _, _ := f.ring.store.GetAt(ring.BySlot.Of([]byte(key)), []byte(key)); !r.Tombstone || r.History.Len() != 2 {
				f.t.Errorf("%s: got %d outcomes (deleted: %v), want a tombstone with 2", key, r.History.Len(), r.Tombstone)
			}
		}
		f.comeBack()
		f.wantKept()
	})
}

// Only one side has updated each large collection.
func TestReplayDropsUpdatedCollections(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.fill(f.away, "rpush here #")
		f.fill(f.away, "rpush there #")
		f.share(anyRecord, f.stores()...)
		f.redis(f.ring, "rpush here more")
		f.redis(f.away, "rpush there more")
		f.comeBack()
		if got := f.redis(f.ring, "llen here") + f.redis(f.ring, "llen there"); got != ":101\r\n:101\r\n" {
			f.t.Errorf("the lengths are %q, want 101", got)
		}
		f.wantKept()
	})
}

// The order in which disks return does not matter, and a key can have several losing values.
func TestReplayInAnyOrder(t *testing.T) {
	inFork(t, true, func(f *fork) {
		disks := []node.Store{store.NewMemory(), store.NewMemory(), store.NewMemory()}
		for i, disk := range disks {
			f.set(f.away, "key", fmt.Sprint(i))
			f.share(anyRecord, disk)
			// Each disk stands for another side, which has not seen the earlier values.
			entries, _ := disk.List(ring.FullArc(), node.Cursor{}, 1)
			if _, err := f.away.store.Drop(entries); err != nil {
				f.t.Fatal(err)
			}
		}
		for _, i := range []int{1, 2, 0} {
			f.setAside(disks[i])
			f.replayFor(5 * time.Second)
		}
		f.wantValue(f.ring, "key", "2")
		f.wantKept("key=0", "key=1")
	})
}

// A delete holds against a disk that returns much later, even if the key was away when it was deleted.
func TestReplayAfterDeletes(t *testing.T) {
	inFork(t, true, func(f *fork) {
		keys := []string{"conditional", "program", "{tag}transaction", "{tag}stored"}
		for _, key := range keys {
			f.set(f.away, key, "away")
		}
		if _, err := f.ring.Do(f.t.Context(), node.Op{Kind: node.OpDelete, Key: []byte(keys[0]), If: node.IfPresent}); !errors.Is(err, node.ErrCondition) {
			f.t.Errorf("a conditional delete of a missing key: got %v, want a failed condition", err)
		}
		if got := f.redis(f.ring, "del "+keys[1]); got != ":0\r\n" {
			f.t.Errorf("DEL of a missing key: got %q", got)
		}
		f.redis(f.ring, "sunionstore {tag}stored {tag}empty")
		txn, _ := node.Txn([]node.Op{{Kind: node.OpDelete, Key: []byte(keys[2])}, {Kind: node.OpPut, Key: []byte("{tag}other")}})
		if _, err := f.ring.Do(f.t.Context(), txn); err != nil {
			f.t.Fatal(err)
		}
		time.Sleep(4 * f.cfg.TombstoneGrace)
		f.comeBack()
		for _, key := range keys {
			f.wantNoValue(f.ring, []byte(key))
		}
	})
}

// A checkpoint and the receipt of a command without effect are not writes, and do not beat one that is away.
func TestReplayBeatsRewrites(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.fill(f.ring, "rpush logged #")
		for range 5 {
			f.redis(f.ring, "rpush logged more")
		}
		f.redis(f.away, "rpush logged away")
		f.redis(f.away, "rpush polled away")
		if _, err := f.try(f.ring, true, "lpop polled"); err != nil {
			f.t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		f.comeBack()
		for _, key := range []string{"logged", "polled"} {
			if got := f.redis(f.ring, "llen "+key); got != ":1\r\n" {
				f.t.Errorf("the length of %s is %q, want 1", key, got)
			}
		}
		f.wantKept("logged=105")
	})
}

// Both sides change the same pages. Each collection stays whole, in the ring or in the archive.
func TestReplayCollections(t *testing.T) {
	for write, read := range map[string]string{
		"hset key # #@": "hgetall key", "rpush key #@": "lrange key 0 -1", "sadd key #@": "smembers key",
		"zadd key #@ #": "zrange key 0 -1 withscores", "xadd key @-# field #": "xrange key - +",
	} {
		t.Run(strings.Fields(write)[0], func(t *testing.T) {
			inFork(t, true, func(f *fork) {
				f.fill(f.away, strings.ReplaceAll(write, "@", "1"))
				f.share(anyRecord, f.stores()...)
				f.fill(f.ring, strings.ReplaceAll(write, "@", "2"))
				f.fill(f.away, strings.ReplaceAll(write, "@", "3"))
				f.comeBack()
				kept := f.replayer.Status().Kept
				f.comeBack()
				if s := f.replayer.Status(); kept == 0 || s.Kept != kept {
					f.t.Errorf("%d records were kept after the first replay, and %d after the second", kept, s.Kept)
				}
				for _, next := range []string{"4", "5"} {
					if got, want := f.redis(f.ring, read), f.redis(f.away, read); got != want {
						f.t.Fatalf("got %.200q, want %.200q", got, want)
					}
					f.fill(f.ring, strings.ReplaceAll(write, "@", next))
					f.fill(f.away, strings.ReplaceAll(write, "@", next))
				}
			})
		})
	}
}

// Two copies of one collection wait together, and both lose.
func TestReplayKeepsCopiesApart(t *testing.T) {
	inFork(t, true, func(f *fork) {
		for i := range 6 {
			f.fill(f.away, fmt.Sprint("hset key # #", i))
			time.Sleep(5 * time.Second)
			if i == 2 {
				f.setAside(f.away.store)
			}
		}
		f.redis(f.ring, "hset key field ring")
		f.comeBack()
		f.wantKept("key=200", "key=200")
	})
}

// tear leaves one survivor, which has missed a page of a list, and returns a copy of its disk.
func (f *fork) tear() (torn node.Store) {
	f.fill(f.away, "rpush {tag}key #-"+strings.Repeat("x", 50))
	intact := func(r node.Record) bool { return !bytes.Contains(r.Value, []byte("100000050")) }
	torn = store.NewMemory()
	f.share(intact, f.ring.store, torn)
	f.kill(f.peers[1])
	f.kill(f.peers[2])
	time.Sleep(time.Minute)
	if err := f.ring.Recover(f.t.Context(), ring.FullArc()); err != nil && !errors.Is(err, node.ErrInvalid) {
		f.t.Fatal(err)
	}
	return torn
}

// The survivor of a forced election has missed a page. The collection accepts no update until an intact copy is back.
func TestReplayHealsTornCollection(t *testing.T) {
	inFork(t, true, func(f *fork) {
		torn := f.tear()
		if reply, err := f.try(f.ring, false, "rename {tag}key {tag}other"); !errors.Is(err, node.ErrCorrupt) {
			f.t.Errorf("RENAME of a torn collection: got %q, %v", reply, err)
		}
		if reply, err := f.try(f.ring, false, "rpush {tag}key late"); !errors.Is(err, node.ErrCorrupt) {
			f.t.Errorf("an update of a torn collection: got %q, %v", reply, err)
		}
		f.setAside(torn)
		if s := f.replayFor(time.Minute); s.Replaying > 0 || s.Kept == 0 {
			f.t.Errorf("after the replay of a torn copy: %+v", s)
		}
		f.comeBack()
		f.comeBack()
		if got, want := f.redis(f.ring, "lrange {tag}key 0 -1"), f.redis(f.away, "lrange {tag}key 0 -1"); got != want {
			f.t.Errorf("got %.200q, want %.200q", got, want)
		}
		f.redis(f.ring, "rpush {tag}key late")
		f.wantKept()
	})
}

// A new TTL lets updates of a torn collection through. The returning disk supplies the missing page.
func TestReplayHealsUpdatedCollection(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.tear()
		if _, err := f.ring.Do(f.t.Context(), node.Op{Kind: node.OpTouch, Key: []byte("{tag}key"), TTL: time.Hour}); err != nil {
			f.t.Fatal(err)
		}
		f.redis(f.ring, "rpush {tag}key late")
		f.comeBack()
		if got := f.redis(f.ring, "lrange {tag}key 0 -1"); !strings.HasPrefix(got, "*101\r\n") {
			f.t.Errorf("got %.20q, want 101 elements", got)
		}
	})
}

// Deleting a torn collection does not delete its only intact copy.
func TestReplayKeepsDeletedTornCollection(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.tear()
		f.redis(f.ring, "del {tag}key")
		f.comeBack()
		f.wantNoValue(f.ring, []byte("{tag}key"))
		f.wantKept("{tag}key=100")
	})
}

// A head from a fast clock waits for its time, and its attempts share their pages.
func TestReplayFromTheFuture(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.away.ahead.Store(int64(5 * time.Minute))
		f.fill(f.away, "rpush key #")
		f.setAside(f.away.store)
		f.replayFor(2 * time.Second)
		pages := f.ring.store.Stats().Records
		if s := f.replayFor(time.Minute); !errors.Is(s.Err, node.ErrClockSkew) || f.ring.store.Stats().Records != pages {
			f.t.Errorf("the ring has grown from %d to %d records, and the status is %+v", pages, f.ring.store.Stats().Records, s)
		}
		f.replayFor(5 * time.Minute)
		if got := f.redis(f.ring, "lrange key 0 -1"); !strings.HasPrefix(got, "*100\r\n") {
			f.t.Errorf("got %.20q, want 100 elements", got)
		}
	})
}

// A disk returns with a transaction that is only in its journal.
func TestReplayJournal(t *testing.T) {
	inFork(t, true, func(f *fork) {
		disk := store.NewMemory()
		f.onApply(func(_ *process, r node.Record) (err error) {
			if node.IsJournal(r.Key) && r.Exists() {
				_, err = disk.Apply([]node.Record{r})
			}
			return err
		})
		f.redis(f.away, "set {tag}a 1", "set {tag}b 2")
		f.setAside(disk)
		f.replayFor(5 * time.Second)
		f.wantValue(f.ring, "{tag}a", "1")
		f.wantValue(f.ring, "{tag}b", "2")
	})
}

// A record stays pending, even against an operator, while only its owner has stored it.
func TestReplayNeedsQuorum(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.set(f.away, "key", "away")
		r, err := f.ring.Do(f.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("key"), Level: node.LevelAll})
		if err != nil {
			f.t.Fatal(err)
		}
		f.onApply(func(p *process, _ node.Record) error {
			if p.addr != r.Owner.Addr {
				return node.ErrStore
			}
			return nil
		})
		f.setAside(f.away.store)
		f.replayFor(5 * time.Second)
		if n, err := f.replayer.Discard(); n > 0 || !errors.Is(err, setaside.ErrReplaying) || f.replayer.Status().Replaying != 1 {
			f.t.Errorf("%d records were discarded (error: %v), and the status is %+v", n, err, f.replayer.Status())
		}
		f.onApply(func(*process, node.Record) error { return nil })
		if s := f.replayFor(time.Minute); s != (setaside.Status{}) {
			f.t.Errorf("after the fault: %+v", s)
		}
		f.wantValue(f.ring, "key", "away")
	})
}

// The default stays linearizable, even if one server runs as a peer by mistake.
func TestReplayNeedsPeerToPeer(t *testing.T) {
	inFork(t, false, func(f *fork) {
		f.set(f.away, "key", "away")
		f.setAside(f.away.store)
		if s := f.replayFor(time.Minute); s.Replaying != 1 || !errors.Is(s.Err, node.ErrInvalid) {
			f.t.Errorf("got %+v, want one refused record", s)
		}
		f.wantNoValue(f.ring, []byte("key"))
	})
}

// What an earlier release has set aside is neither replayed nor deleted.
func TestReplayLeavesUnmergedRecords(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.set(f.away, "old", "away")
		if _, err := f.archive.Add(f.t.Context(), f.away.store, ring.FullArc()); err != nil {
			f.t.Fatal(err)
		}
		f.set(f.away, "new", "away")
		disk := store.NewMemory()
		f.share(func(r node.Record) bool { return string(r.Key) == "new" }, disk)
		f.setAside(disk)
		f.replayFor(time.Minute)
		f.wantValue(f.ring, "new", "away")
		f.wantNoValue(f.ring, []byte("old"))
		f.wantKept("old=away")
	})
}

// A busy queue deletes jobs and pages. A peer keeps only the newest tombstones of the jobs. A replayed tombstone that
// does not fit either is purged only under a later ballot (decision 33).
func TestPeersLimitTombstones(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.redis(f.away, "del replayed")
		const jobs = 1500
		page := keyspace.PagePrefix + "{queue}" + strings.Repeat("0", 16)
		for i := range jobs {
			for _, key := range []string{fmt.Sprint("job", i), fmt.Sprint(page, i%10)} {
				if _, err := f.ring.Do(f.t.Context(), node.Op{Kind: node.OpDelete, Key: []byte(key)}); err != nil {
					f.t.Fatal(err)
				}
			}
		}
		time.Sleep(3 * f.cfg.TombstoneGrace)
		has := func(key string) bool {
			_, ok, _ := f.ring.store.GetAt(ring.BySlot.Of([]byte(key)), []byte(key))
			return ok
		}
		if n := f.ring.store.Stats().Tombstones; n > forkMemory/14/64 || has("job0") || has(page+"0") || !has(fmt.Sprint("job", jobs-1)) {
			f.t.Fatalf("%d tombstones are too many, or the wrong ones", n)
		}

		ballot := func() node.Ballot {
			at := ring.BySlot.Of([]byte("replayed"))
			g, err := f.ring.Grant(f.t.Context(), node.Member{}, node.Ballot{}, []ring.Arc{{After: at.Prev(), Through: at}})
			if err != nil {
				f.t.Fatal(err)
			}
			return g.Holdings[0].Deed.Filled
		}
		stored := ballot()
		f.comeBack()
		for i := range 200 {
			f.redis(f.ring, fmt.Sprint("del later", i))
		}
		f.eventually(4*f.cfg.TombstoneGrace, func() error {
			if has("replayed") {
				return errors.New("the replayed tombstone has not been purged")
			}
			return nil
		})
		if ballot() == stored {
			f.t.Error("the replayed tombstone was purged under the ballot that had stored it")
		}
	})
}

// mergingRing lets the abandoned side answer ordinary operations while the fork is merging.
type mergingRing struct {
	forced.Ring
	f *fork
}

func (r mergingRing) DoBatch(ctx context.Context, ops []node.Op) []node.Answer {
	if r.f.merging {
		return r.f.away.DoBatch(ctx, ops)
	}
	return r.Ring.DoBatch(ctx, ops)
}

// The ring's collection loses a conflict. It must be kept, although the abandoned replicas do not have its pages.
func TestReplayBesideAbandonedReplicas(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.fill(f.ring, "rpush key #-"+strings.Repeat("x", 50))
		f.redis(f.away, "set key newer")
		f.merging = true
		f.comeBack()
		f.wantKept("key=100")
	})
}
