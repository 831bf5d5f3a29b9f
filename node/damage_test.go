package node_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// putOlderIntoBlock overwrites all keys, and gives a server the former record of a key that it has lost, as a late
// message or a comparison can. The server stays damaged.
func (r *damageRing) putOlderIntoBlock(p *process) (key string) {
	key = r.block[0]
	r.putAll("old")
	old, _, _ := p.store.GetAt(placeOfKey(key), []byte(key))
	r.putAll("new")
	diskOf(p).stuck.Store(true)
	r.lose(p, r.block)
	if _, err := p.store.Apply([]node.Record{old}); err != nil {
		r.t.Fatal(err)
	}
	return key
}

func TestDamagedOwnerProvesNothing(t *testing.T) {
	inDamageRing(t, 3, func(r *damageRing) {
		t, ctx, owner := r.t, r.t.Context(), r.servers[0]
		key := r.putOlderIntoBlock(owner)

		if _, valid := r.captured(r.pauseCommits(owner), ring.BySlot, key); valid {
			t.Error("a snapshot includes the damaged range")
		}
		_, _, err := owner.Internal(contract.InModule{}).Census().CountOwned(ctx, []ring.Arc{r.arc}, census.Database(0))
		wantIs(t, "a count", err, census.ErrUncounted)
		nothing := func() error { return nil }
		wantIs(t, "a backup", owner.Backup(ctx, 100*time.Millisecond, nothing, nothing), node.ErrNotCaughtUp)

		// Reads and writes continue with the records of the other replicas.
		if _, err := owner.Serve(ctx, r.begin("push "+key+" more")); err != nil {
			t.Fatal(err)
		}
		r.wantValue(owner, key, "new more")
		r.wantValue(owner, r.block[1], "new")
		diskOf(owner).stuck.Store(false)
		r.wantHealed(r.block[1:], "new")
		r.wantHealed(r.block[:1], "new more")
	})
}

func TestDamagedReplicaProvesNothing(t *testing.T) {
	inDamageRing(t, 3, func(r *damageRing) {
		t, ctx, damaged := r.t, r.t.Context(), r.servers[1]
		key := r.putOlderIntoBlock(damaged)
		other, held := r.holdings(r.servers[2], r.arc)
		wants := []node.Want{{Key: []byte(key)}}

		_, err := damaged.Fetch(ctx, node.Member{}, held[0].Deed.Filled, wants)
		wantIs(t, "the owner's read", err, node.ErrCorrupt)
		if found, err := damaged.Fetch(ctx, node.Member{}, node.Ballot{}, wants); err != nil || !found[0].Title.IsZero() {
			t.Errorf("a near read: got %v, %v; want no vote", found, err)
		}
		if l, err := damaged.ListKept(ctx, r.arc, node.Cursor{}, 10); err != nil || !l.Deed.Filled.IsZero() {
			t.Errorf("a listing: got %v, %v; want one that does not count", l.Deed, err)
		}
		_, err = damaged.Grant(ctx, node.Member{}, node.Ballot{}, []ring.Arc{r.arc})
		wantIs(t, "a vote for a transport that does not know of damage", err, node.ErrNotReady)
		for _, p := range r.servers {
			if p.CheckReplicas(ctx) == nil {
				t.Errorf("%s reports that the replicas are in sync", p.addr)
			}
		}

		ballot, one := later(1), ring.Arc{After: r.arc.After, Through: placeOfKey(key)}
		if _, err := r.servers[2].Grant(ctx, other, ballot, []ring.Arc{one}); err != nil {
			t.Fatal(err)
		}
		_, err = damaged.GiveAll(ctx, one, other, ballot)
		wantIs(t, "a copy over an intact record", err, node.ErrCorrupt)
	})
}

// The owner fails while only one other replica has its writes, and the failover meets a corrupt block there.
func TestFailoverMeetsCorruption(t *testing.T) {
	for _, damaged := range []int{1, 2} { // the candidate, and the other voter
		for _, behind := range []int{1, 40} { // one key is compared, and all are copied in bulk
			inDamageRing(t, 3, func(r *damageRing) {
				r.putAll("value")
				missed := r.keys
				if behind == 1 {
					missed = r.block[:1]
				}
				r.miss(r.servers[3-damaged], missed)
				diskOf(r.servers[damaged]).corrupt(r.arc, r.block[:1])
				r.kill(r.servers[0])
				r.wantOnlyBlockClosed(r.servers[2], "value")

				r.bringBack(0, r.servers[0].store, r.servers[1])
				r.wantHealed(r.keys, "value")
			})
		}
	}
}

func TestRebuildMeetsCorruption(t *testing.T) {
	inDamageRing(t, 3, func(r *damageRing) {
		r.putAll("value")
		owner := r.servers[0]
		diskOf(owner).corrupt(r.arc, r.block)
		r.kill(r.servers[2])
		r.bringBack(2, &rotting{Store: contract.StoreOf(store.NewMemory())}, owner)
		r.wantOnlyBlockClosed(owner, "value")
		if _, held := r.holdings(r.servers[2], ring.Arc{After: r.arc.After.Prev(), Through: r.arc.After}); held[0].Deed.Filled.IsZero() {
			r.t.Error("the keys outside the block have not been rebuilt")
		}
		if err := owner.Recover(r.t.Context(), ring.FullArc()); err != nil {
			r.t.Fatal(err)
		}
		r.wantHealed(r.keys, "value")
	})
}

// Both of two replicas store every write, so either can restore the other.
func TestTwoReplicasHeal(t *testing.T) {
	for damaged := range 2 {
		inDamageRing(t, 2, func(r *damageRing) {
			r.putAll("value")
			r.lose(r.servers[damaged], r.block)
			r.wantHealed(r.keys, "value")
		})
	}
}

// No replica is intact, and in a ring of three, one stays down. A recovery loses only the key that nobody can read.
func TestRecoveryKeepsEveryReadableRecord(t *testing.T) {
	for servers := 1; servers <= 3; servers++ {
		inDamageRing(t, servers, func(r *damageRing) {
			r.putAll("value")
			owner := r.servers[0]
			if servers == 1 {
				r.lose(owner, r.block[:1])
			} else {
				r.lose(owner, r.block[:2])
				r.lose(r.servers[1], []string{r.block[0], r.block[2]})
			}
			if servers == 3 {
				r.kill(r.servers[2])
			}
			r.wantOnlyBlockClosed(owner, "value")
			if err := owner.Recover(r.t.Context(), ring.FullArc()); err != nil {
				r.t.Fatal(err)
			}
			r.wantHealed(r.block[1:], "value")
			r.wantAbsent(owner, r.block[0], node.LevelQuorum)
			if owner.forced.Load() != 1 {
				r.t.Errorf("%d forced elections were reported, want 1", owner.forced.Load())
			}
		})
	}
}

func TestRefillMeetsCorruption(t *testing.T) {
	inDamageRing(t, 2, func(r *damageRing) {
		r.putAll("value")
		diskOf(r.servers[0]).corrupt(r.arc, r.block)
		r.lose(r.servers[1], r.block)
		r.wantOnlyBlockClosed(r.servers[0], "value")
	})
}

// A replica rejects the result of an election if it has lost records since its promise.
func TestFillMeetsCorruption(t *testing.T) {
	inDamageRing(t, 3, func(r *damageRing) {
		r.putAll("value")
		p, ballot := r.servers[2], later(1)
		vote, err := p.Grant(r.t.Context(), node.Member{}, ballot, []ring.Arc{r.arc})
		if err != nil {
			r.t.Fatal(err)
		}
		r.setLinks(r.servers[:2], r.servers[2:], errSilent)
		r.lose(p, r.block)
		result := []node.Promise{{Arc: r.arc, Settled: ballot, Filled: ballot, Group: vote.Holdings[0].Deed.Group}}
		for _, when := range []string{"at once", "after the block was removed"} {
			wantIs(r.t, when, p.Settle(r.t.Context(), vote.Member, result), node.ErrCorrupt)
			time.Sleep(time.Second)
		}
	})
}

// A replica that has voted for another candidate still refills itself from the owner, unless that candidate has filled it.
func TestRefillAfterNewerPromise(t *testing.T) {
	for _, filled := range []bool{false, true} {
		inDamageRing(t, 3, func(r *damageRing) {
			r.putAll("value")
			p, ballot := r.servers[2], later(1)
			vote, err := p.Grant(r.t.Context(), node.Member{}, ballot, []ring.Arc{r.arc})
			if err == nil && filled {
				err = p.Settle(r.t.Context(), vote.Member, []node.Promise{{Arc: r.arc, Settled: ballot, Filled: ballot, Group: vote.Holdings[0].Deed.Group}})
			}
			r.lose(p, r.block)
			time.Sleep(2 * r.cfg.SweepInterval)
			if lost := p.store.Lost(); err != nil || (len(lost) > 0) != filled {
				r.t.Errorf("filled by the candidate: %v; got %v and the lost ranges %v", filled, err, lost)
			}
		})
	}
}

// A recovery would miss the records that a corrupt block hides on another replica.
func TestRecoveryWaitsForUnreadableReplica(t *testing.T) {
	inDamageRing(t, 2, func(r *damageRing) {
		r.putAll("value")
		diskOf(r.servers[1]).stuck.Store(true)
		r.lose(r.servers[0], r.block)
		r.lose(r.servers[1], nil)
		r.wantOnlyBlockClosed(r.servers[0], "value")
		if err := r.servers[0].Recover(r.t.Context(), ring.FullArc()); err == nil || r.servers[0].forced.Load() > 0 {
			r.t.Errorf("got %v and %d forced elections, want a refusal", err, r.servers[0].forced.Load())
		}
	})
}

func TestDamagedReplicaLeaves(t *testing.T) {
	inDamageRing(t, 5, func(r *damageRing) {
		r.putAll("value")
		p := r.servers[2]
		diskOf(p).stuck.Store(true)
		r.lose(p, r.block)
		ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
		defer cancel()
		if err := p.Withdraw(ctx); err != nil {
			r.t.Error(err)
		}
	})
}

// A lost journal may have held a newer record of any key of its tag.
func TestDamagedJournalClosesItsTag(t *testing.T) {
	inDamageRing(t, 5, func(r *damageRing) {
		r.putAll("value")
		r.hearAll()
		journal := ring.BySlot.Of(kv.JournalOf([]byte(r.keys[0])))
		r.arc = ring.Arc{After: journal.Prev(), Through: journal}
		r.lose(r.servers[2], nil)
		r.kill(r.servers[0])
		time.Sleep(5 * time.Minute) // The other keys have moved to an intact majority.
		for _, p := range r.all() {
			_, err := p.Do(r.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(r.keys[0])})
			wantIs(r.t, "a get through "+p.addr, err, node.ErrKeysClosed)
		}
		rest := ring.Arc{After: journal, Through: r.servers[0].Nodes()[0].ID}
		if l, err := r.servers[2].ListKept(r.t.Context(), rest, node.Cursor{}, 100); err != nil || l.Deed.Filled.IsZero() {
			r.t.Errorf("a listing after the damage: got %v, %v; want one that counts", l.Deed, err)
		}
	})
}

// A program that reads on both sides of the block needs the owner's ballot to be current on both.
func TestDividedTagConfirmsAllRanges(t *testing.T) {
	inDamageRing(t, 2, func(r *damageRing) {
		r.putAll("value")
		owner, first, last := r.servers[0], r.keys[0], r.keys[len(r.keys)-1]
		r.lose(owner, nil)
		r.lose(r.servers[1], nil)
		r.wantOnlyBlockClosed(owner, "value")

		ballot, taken := later(1), ring.Arc{After: r.arc.Through, Through: placeOfKey(last)}
		if _, err := r.servers[1].Grant(r.t.Context(), node.Member{}, ballot, []ring.Arc{taken}); err != nil {
			r.t.Fatal(err)
		}
		_, err := owner.Serve(r.t.Context(), r.begin("get "+first+";get "+last))
		if _, held := r.holdings(owner, taken); err == nil && ballot.Newer(held[0].Deed.Filled) {
			r.t.Error("the program has read a key for which another server may be the owner")
		}
	})
}

// A large transaction is refused while the position of one of its segments is unavailable. If a recovery gives up a
// segment, the unfinished transaction is dropped. Neither blocks the tag.
func TestDamagedSegment(t *testing.T) {
	for _, unfinished := range []bool{false, true} {
		inDamageRing(t, 1, func(r *damageRing) {
			r.putAll("value")
			p, segment := r.servers[0], string(kv.JournalOf([]byte(r.keys[0])))+"\x00\x00\x00\x00"
			r.arc = ring.Arc{After: placeOfKey(segment).Prev(), Through: placeOfKey(segment)}
			var commands []string
			for i := range 5 {
				commands = append(commands, fmt.Sprint("push {db}large", i, " ", strings.Repeat("x", r.cfg.MaxValueBytes/2)))
			}
			large := func() error {
				_, err := p.Serve(r.t.Context(), r.begin(strings.Join(commands, ";")))
				return err
			}
			if unfinished {
				diskOf(p).onlyJournals.Store(true)
				wantIs(r.t, "the transaction", large(), node.ErrUnknown)
			}
			r.lose(p, []string{segment})
			diskOf(p).onlyJournals.Store(false)
			time.Sleep(10 * time.Second)
			if !unfinished {
				wantIs(r.t, "the transaction", large(), node.ErrKeysClosed)
			} else if err := p.Recover(r.t.Context(), ring.FullArc()); err != nil {
				r.t.Fatal(err)
			}
			r.wantValue(p, r.keys[0], "value")
		})
	}
}
