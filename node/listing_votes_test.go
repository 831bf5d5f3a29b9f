package node_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// wantVotes checks for which users' keys a replica votes on pages that count toward a quorum.
func wantVotes(t *testing.T, p *process, arc ring.Arc, from node.Cursor, page int, want ...string) {
	t.Helper()
	var got []string
	for more := true; more; {
		l, err := p.ListKept(census.WithVotes(t.Context(), census.Filter{}), arc, from, page)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range l.Entries {
			from.Key = e.Key
			if e.Vote && !l.Deed.Filled.IsZero() {
				got = append(got, string(e.Key))
			}
		}
		more = len(l.Entries) == page
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("in pages of %d, %s votes for %q, want %q", page, p.addr, got, want)
	}
}

func arcOfTag(key string) ring.Arc {
	arc, _ := ring.BySlot.TagArc([]byte(key))
	return arc
}

// voter is the only server of a ring. A test changes its store directly.
type voter struct {
	*process
	t       *testing.T
	records interruptedStore
	writes  uint64
}

func withVoter(t *testing.T, f func(v *voter)) {
	inCluster(t, 63, node.DefaultConfig(), func(c *cluster) {
		records := interruptedStore{contract.StoreOf(store.NewMemory()), new(atomic.Pointer[func()])}
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.0.1:7400", records)
		p.SetPlacement(ring.BySlot)
		c.assemble([]*process{p})
		f(&voter{process: p, t: c.t, records: records})
	})
}

func (v *voter) write(r node.Record, keys ...string) {
	for _, key := range keys {
		v.writes++
		r.Key, r.Place = []byte(key), placeOfKey(key)
		r.Version = node.Version{Time: uint64(time.Now().UnixMilli())<<16 + v.writes}
		if _, err := v.records.Apply([]node.Record{r}); err != nil {
			v.t.Fatal(err)
		}
	}
}

// whole returns the whole ring, beginning where the server's key range does.
func (v *voter) whole() ring.Arc { return ring.Arc{After: v.Nodes()[0].ID, Through: v.Nodes()[0].ID} }

func journalOfKey(key string) string { return string(kv.JournalOf([]byte(key))) }

// Only the owner may declare a key expired, or know what became of a value that was removed too early.
func TestListingVotesOnlyForLiveKeys(t *testing.T) {
	withVoter(t, func(v *voter) {
		soon := time.Now().Add(time.Second).UnixMilli()
		v.write(node.Record{}, "plain")
		v.write(node.Record{Expires: soon}, "expiring")
		v.write(node.Record{Tombstone: true}, "deleted")
		v.write(node.Record{Tombstone: true, Expires: soon}, "removed early")
		wantVotes(v.t, v.process, v.whole(), node.Cursor{}, 10, "plain", "expiring")
		time.Sleep(time.Second)
		wantVotes(v.t, v.process, v.whole(), node.Cursor{}, 10, "plain")
	})
}

// A journal may have deleted any key of its tag, wherever the pages divide that tag.
func TestListingAbstainsBesideAJournal(t *testing.T) {
	withVoter(t, func(v *voter) {
		keys := []string{"{a}1", "{a}2", "{a}3", "{b}1", "{b}2", "{b}3", "{c}1", "{c}2", "{c}3", "a", "b", "c"}
		v.write(node.Record{}, keys...)
		for first := 0; first < 9; first += 3 {
			v.write(node.Record{}, journalOfKey(keys[first]))
			for page := 1; page <= 16; page++ {
				wantVotes(v.t, v.process, v.whole(), node.Cursor{}, page, slices.Concat(keys[:first], keys[first+3:])...)
			}
			v.write(node.Record{Tombstone: true}, journalOfKey(keys[first]))
		}
	})
}

// A transaction may begin or end right after the page has been read.
func TestListingAbstainsDuringATransaction(t *testing.T) {
	withVoter(t, func(v *voter) {
		keys := []string{"{a}1", "{b}1", "{c}1"} // one of the tags is in the middle of the page
		for i, key := range keys {
			begin := func() { v.write(node.Record{}, journalOfKey(key)) }
			end := func() { v.write(node.Record{Tombstone: true}, key, journalOfKey(key)) }
			check := func(arc ring.Arc, from node.Cursor, want ...string) {
				v.write(node.Record{}, keys...)
				for _, step := range []func(){begin, end} {
					v.records.after.Store(&step)
					wantVotes(v.t, v.process, arc, from, interruptedPage, want...)
				}
			}
			check(v.whole(), node.Cursor{}, slices.Concat(keys[:i], keys[i+1:])...)
			check(ring.Arc{After: placeOfKey(key).Prev(), Through: placeOfKey(key)}, node.Cursor{})
			cursor := key
			for !placeOfKey(cursor).Less(placeOfKey(key)) {
				cursor += "x"
			}
			check(arcOfTag(key), node.Cursor{Key: []byte(cursor)})
		}
	})
}

// A crash of all replicas would undo a write that they all show, but have not synced.
func TestListingAbstainsUntilSynced(t *testing.T) {
	inSyncingCluster(t, 3, func(c *cluster, procs []*process, stores []*syncingStore) {
		for _, s := range stores {
			s.syncTime.Store(int64(slowSync))
		}
		written := c.overwriteHotKey(procs[0])
		for _, p := range procs {
			wantVotes(c.t, p, arcOfTag(hotKey), node.Cursor{}, 10, quietKey)
		}
		<-written
		wantVotes(c.t, procs[0], arcOfTag(hotKey), node.Cursor{}, 10, hotKey, quietKey)
	})
}

// A replica votes again only when it has the new owner's records, and the change of the replica set is complete.
func TestListingAbstainsWhileOwnershipChanges(t *testing.T) {
	inSyncingCluster(t, 3, func(c *cluster, procs []*process, _ []*syncingStore) {
		t, p, arc, ballot := c.t, procs[1], arcOfTag(hotKey), later(1)
		before, err := p.ListKept(t.Context(), arc, node.Cursor{}, 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.Grant(t.Context(), node.Member{}, ballot, []ring.Arc{arc}); err != nil {
			t.Fatal(err)
		}
		wantVotes(t, p, arc, node.Cursor{}, 10)

		settle := func(oldSet []node.Member) {
			result := node.Promise{Arc: arc, Promised: ballot, Settled: ballot, Filled: ballot, Group: before.Deed.Group, Before: oldSet}
			if err := p.Settle(t.Context(), node.Member{}, []node.Promise{result}); err != nil {
				t.Fatal(err)
			}
		}
		settle(before.Deed.Group[:2])
		wantVotes(t, p, arc, node.Cursor{}, 10)
		settle(nil)
		wantVotes(t, p, arc, node.Cursor{}, 10, hotKey, quietKey)
	})
}

// Corruption can uncover an older record, which stays until the replica has been refilled.
func TestListingAbstainsUntilRefilled(t *testing.T) {
	inDamageRing(t, 3, func(r *damageRing) {
		damaged := r.servers[1]
		r.putOlderIntoBlock(damaged)
		wantVotes(r.t, damaged, r.arc, node.Cursor{}, 10)
		diskOf(damaged).stuck.Store(false)
		r.wantHealed(r.block, "new")
		wantVotes(r.t, damaged, r.arc, node.Cursor{}, 10, r.block...)
	})
}
