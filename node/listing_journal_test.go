package node_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// listKeys returns the users' keys that a replica lists as existing, in ring order.
func listKeys(t *testing.T, p *process, arc ring.Arc, page int) (keys []string) {
	t.Helper()
	for from := (node.Cursor{}); ; {
		l, err := p.ListKept(t.Context(), arc, from, page)
		if err != nil || len(l.Entries) > page {
			t.Fatalf("%s: got %d entries, %v; want at most %d", p.addr, len(l.Entries), err, page)
		}
		for _, e := range l.Entries {
			if from.Key = e.Key; !e.Tombstone && !node.IsJournal(e.Key) {
				keys = append(keys, string(e.Key))
			}
		}
		if len(l.Entries) < page {
			return keys
		}
	}
}

func placeOfKey(key string) ring.ID { return ring.BySlot.Of([]byte(key)) }

// leaveJournal commits the journal of a transaction that creates ten keys, which it returns in ring order. The stores
// reject those keys until the test resets r.reject.
func (r *loopRing) leaveJournal(tag string, valueBytes int) (keys []string) {
	r.t.Helper()
	var commands []string
	for i := range 10 {
		keys = append(keys, fmt.Sprint(tag, i))
		commands = append(commands, "push "+keys[i]+" "+strings.Repeat("x", valueBytes))
	}
	owner, _ := r.roles(keys[0])
	r.rejectKeys(node.ErrStore)
	_, err := owner.Serve(r.t.Context(), r.begin(strings.Join(commands, ";")))
	wantIs(r.t, "the transaction", err, node.ErrUnknown)
	time.Sleep(10 * time.Second) // for the election, if the owner has resigned
	slices.SortFunc(keys, func(a, b string) int { return placeOfKey(a).Compare(placeOfKey(b)) })
	return keys
}

// rejectKeys makes the stores reject everything but journals.
func (r *loopRing) rejectKeys(err error) {
	r.reject.Store(new(func(_ string, record *node.Record) error {
		if node.IsJournal(record.Key) {
			return nil
		}
		return err
	}))
}

// stagedValueBytes makes the journal of leaveJournal staged, with records that cross the boundaries of its segments.
const stagedValueBytes = loopValueBytes / 3

// Guarantee 11: an export "writes every key exactly once". Each client moves one job from key to key until a server
// crashes. The ring is then idle, and a reader that lists the keys and then reads them must find every job.
func TestListingAfterCrashesUnderTransactions(t *testing.T) {
	for seed := range uint64(testtier.Pick(4, 40)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inLoopRing(t, func(r *loopRing) {
				const jobs = 24
				rng := rand.New(rand.NewPCG(seed, 0))
				r.format.Store(int32(8 - seed%2))
				victim := r.all()[rng.IntN(3)]
				var crashed atomic.Bool
				var clients sync.WaitGroup
				for _, tag := range r.keysOf(victim, "{%d}", jobs) {
					r.do(victim, putOp(tag+"0", tag))
					keys := 2 + rng.IntN(30) // with few keys, a job moves to keys that have tombstones
					clients.Go(func() {
						for i := 0; !crashed.Load(); i++ {
							move := fmt.Sprintf("pop %s%d; push %[1]s%[3]d %[1]s", tag, i%keys, (i+1)%keys)
							_, err := victim.Serve(r.t.Context(), r.begin(move))
							if err != nil && !crashed.Load() {
								t.Errorf("%s: %v", move, err)
								return
							}
						}
					})
				}
				time.Sleep(time.Duration(rng.Int64N(int64(10 * delay))))
				crashed.Store(true)
				r.kill(victim)
				clients.Wait()
				if rng.IntN(2) == 0 {
					via := r.all()[0]
					back := r.restart(victim.id, victim.addr, victim.store)
					back.SetPlacement(ring.BySlot)
					r.joinInBackground(back, via)
				}
				time.Sleep(30 * time.Second)

				var listed, found []string
				for _, p := range r.all() {
					listed = append(listed, listKeys(r.t, p, ring.FullArc(), 1+rng.IntN(20))...)
				}
				slices.Sort(listed)
				for _, key := range slices.Compact(listed) {
					if result := r.do(r.all()[0], get(key, node.LevelQuorum)); result.Found {
						found = append(found, string(result.Value))
					}
				}
				if len(found) != jobs || len(slices.Compact(slices.Clone(found))) != jobs {
					t.Errorf("found %d jobs, want %d different ones: %v", len(found), jobs, found)
				}
			})
		})
	}
}

// Every replica lists the keys of a journal, wherever a page or a key range divides their tag. It does so even though
// the stores are too full to apply the journal, because a flush needs a listing to free space.
func TestListingHasTheKeysOfAJournal(t *testing.T) {
	for _, c := range []struct {
		name       string
		format     int32
		valueBytes int
	}{{"inline", 8, 1}, {"staged", 8, stagedValueBytes}, {"format 7", 7, 1}} {
		t.Run(c.name, func(t *testing.T) {
			inLoopRing(t, func(r *loopRing) {
				r.format.Store(c.format)
				r.putAll(r.all()[0], []string{"{t}0", "{t}1", "t"}, "old", 0)
				r.do(r.all()[0], node.Op{Kind: node.OpDelete, Key: []byte("{t}1")})
				r.do(r.all()[0], node.Op{Kind: node.OpDelete, Key: []byte("t")}) // has no tag, but is stored among the keys
				want := r.leaveJournal("{t}", c.valueBytes)
				r.rejectKeys(node.ErrStoreFull)
				for i, p := range r.all() {
					page := []int{1, 3, 100}[i]
					if got := listKeys(r.t, p, ring.FullArc(), page); !slices.Equal(got, want) {
						t.Errorf("in pages of %d: got %v, want %v", page, got, want)
					}
					for _, key := range want {
						only := ring.Arc{After: placeOfKey(key).Prev(), Through: placeOfKey(key)}
						if got := listKeys(r.t, p, only, page); !slices.Equal(got, []string{key}) {
							t.Errorf("at the position of %s: got %v", key, got)
						}
					}
				}
			})
		})
	}
}

// A listing has a staged journal completed, so that it need not decode the segments for each page. That also works if
// the journal's own key exceeds the size limit.
func TestListingCompletesAStagedJournal(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.MaxKeyBytes = 64
	inLoopRingWith(t, cfg, nil, func(r *loopRing) {
		want := r.leaveJournal("{"+strings.Repeat("t", cfg.MaxKeyBytes-3)+"}", stagedValueBytes)
		r.reject.Store(nil)
		if got := listKeys(r.t, r.all()[0], ring.FullArc(), 3); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		r.wantNoJournal()
	})
}

// A replica that lacks a segment must not return a list. If the owner lacks it too, the transaction is lost, and must
// not block the listing of other keys.
func TestListingWithoutASegment(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		_, other := r.roles("{t}0")
		r.putAll(other, []string{"key"}, "x", 0)
		r.leaveJournal("{t}", stagedValueBytes)
		segment, _, _ := other.disk().Get(append(kv.JournalOf([]byte("{t}0")), 0, 0, 0, 0))
		r.reject.Store(new(func(string, *node.Record) error { return node.ErrStoreFull })) // so that repair cannot help
		lose := func(p *process) {
			if _, err := p.store.Drop([]node.Entry{segment.Entry()}); err != nil {
				r.t.Fatal(err)
			}
		}
		lose(other)
		_, err := other.ListKept(r.t.Context(), ring.FullArc(), node.Cursor{}, 100)
		wantIs(t, "the listing", err, node.ErrNotReady)
		for _, p := range r.all() {
			lose(p)
		}
		r.reject.Store(nil)
		for _, p := range r.all() {
			if got := listKeys(r.t, p, ring.FullArc(), 100); !slices.Equal(got, []string{"key"}) {
				t.Errorf("%s lists %v, want key", p.addr, got)
			}
		}
	})
}

// A listing does not wait for a tag whose turn is running. That turn may be a script that waits for the listing.
func TestListingDoesNotWaitForABusyTag(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("{t}a")
		var programs sync.WaitGroup
		defer programs.Wait()
		for _, program := range []string{"push {t}a x; push {t}b x", "push {t}a y; sleep 1s"} {
			programs.Go(func() { r.wantRun(owner, program, "") })
			time.Sleep(delay / 2)
		}
		time.Sleep(5 * delay)
		for _, p := range r.all() {
			began, journals := time.Now(), r.stored(p, journalPrefix)
			if got := listKeys(r.t, p, ring.FullArc(), 1); journals != 1 || len(got) != 2 || time.Since(began) > 0 {
				t.Errorf("%s has %d journals, and lists %v after %v of virtual time", p.addr, journals, got, time.Since(began))
			}
		}
	})
}

// interruptedStore calls a function once, after it has read a page of interruptedPage entries.
type interruptedStore struct {
	node.Store
	after *atomic.Pointer[func()]
}

// interruptedPage is a page size that the server's own tasks do not use.
const interruptedPage = 77

func (s interruptedStore) List(arc ring.Arc, from node.Cursor, limit int) ([]node.Entry, error) {
	entries, err := s.Store.List(arc, from, limit)
	if limit == interruptedPage {
		if f := s.after.Swap(nil); f != nil {
			(*f)()
		}
	}
	return entries, err
}

// Another client, or the sweep, may have a journal completed between the reads of the page and of the journal.
func TestJournalCompletedDuringAListing(t *testing.T) {
	inCluster(t, 62, node.DefaultConfig(), func(c *cluster) {
		r := &loopRing{programRing: &programRing{cluster: c, sender: node.NewSender(1)}}
		records := interruptedStore{rejecting{Store: contract.StoreOf(store.NewMemory()), ring: r}, new(atomic.Pointer[func()])}
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.0.1:7400", records)
		p.SetPlacement(ring.BySlot)
		p.SetRunner(runLists, nil)
		c.assemble([]*process{p})
		for skipped, tag := range []string{"{first-page}", "{later-page}"} {
			want := r.leaveJournal(tag, 1)
			r.reject.Store(nil)
			records.after.Store(new(func() {
				r.wantValue(p, want[0], "x")
				r.wantNoJournal()
			}))
			var from node.Cursor
			if skipped > 0 {
				from.Key = []byte(want[0])
			}
			arc, _ := ring.BySlot.TagArc([]byte(tag))
			l, err := p.ListKept(c.t.Context(), arc, from, interruptedPage)
			keys := slices.DeleteFunc(l.Entries, func(e node.Entry) bool { return node.IsJournal(e.Key) })
			if err != nil || len(keys) != len(want)-skipped {
				t.Errorf("%s: got %d keys, %v; want %d", tag, len(keys), err, len(want)-skipped)
			}
		}
	})
}
