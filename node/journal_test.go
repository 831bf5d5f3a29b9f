package node_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

const journalPrefix = "\x00chord.journal"

// words returns the number of words in each of the given keys, which it reads one by one.
func (r *loopRing) words(via *process, keys ...string) (counts []int) {
	r.t.Helper()
	for _, key := range keys {
		counts = append(counts, len(strings.Fields(string(r.do(via, get(key, node.LevelQuorum)).Value))))
	}
	return counts
}

// wantNoJournal checks that no server keeps a journal or a segment.
func (r *loopRing) wantNoJournal() {
	r.t.Helper()
	r.eventually(time.Minute, func() error {
		for _, p := range r.all() {
			if n := r.stored(p, journalPrefix); n > 0 {
				return fmt.Errorf("%s has %d records of a journal", p.addr, n)
			}
		}
		return nil
	})
}

// replaceOwner kills the owner of a key, removes the ring's filter, and returns the next owner.
func (r *loopRing) replaceOwner(owner *process, key string) *process {
	r.t.Helper()
	r.kill(owner)
	r.filter.Store(nil)
	next, _ := r.roles(key)
	return next
}

// On a busy tag, each batch writes the keys of one turn together with the journal of the next. A turn sees those keys
// although no store has them yet.
func TestBusyTagNeedsOneBatchPerTurn(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		const programs = 40
		owner, other := r.roles("{t}a")
		batches := r.countBatches(other)
		var all sync.WaitGroup
		for range programs {
			all.Go(func() { r.wantRun(owner, "push {t}a x; push {t}b x", "") })
			time.Sleep(delay * 3 / 7) // so that programs wait at the start of every turn
		}
		all.Wait()
		r.wantNoJournal()
		// Two more batches write the keys of the last turn, and delete the journal.
		if n, turns := batches.Load(), r.turns.Load(); turns < 10 || n > turns+2 {
			r.t.Errorf("%d turns took %d batches, want at least 10 turns, and two more batches than turns", turns, n)
		}
		if got := r.words(other, "{t}a", "{t}b"); !slices.Equal(got, []int{programs, programs}) {
			r.t.Errorf("the keys have %v words, want %d each", got, programs)
		}
	})
}

// A pop that has found nothing has no receipt. While its reply waits for the keys of its turn, a duplicate of it must
// not take an element that no client would get.
func TestDuplicateOfEmptyPopWhileJournalsOverlap(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("{t}a")
		pop := r.begin("pop {t}a")
		answers := owner.DoBatch(r.t.Context(), []node.Op{pop, r.begin("push {t}a x; push {t}b x"), pop})
		if a := answers[0]; a.Err != nil || len(a.Result.Value) > 0 {
			r.t.Fatalf("the pop: got %q, %v", a.Result.Value, a.Err)
		}
		wantIs(r.t, "the duplicate", answers[2].Err, node.ErrUnknown)
		r.wantValue(owner, "{t}a", "x")
	})
}

// An election may keep a journal, but lose the keys of the previous turn that were in the same batch.
func TestJournalSurvivesWithoutThePreviousKeys(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("{t}a")
		var overlapped atomic.Bool
		r.filter.Store(new(func(_ string, records []node.Record) []node.Record {
			n := len(records)
			records = slices.DeleteFunc(records, func(r node.Record) bool { return !node.IsJournal(r.Key) })
			if len(records) > 0 && len(records) < n {
				overlapped.Store(true)
			}
			return records
		}))
		var both sync.WaitGroup
		for _, program := range []string{"push {t}a x; push {t}b x", "pop {t}a; push {t}c x"} {
			both.Go(func() {
				_, err := owner.Serve(r.t.Context(), r.begin(program))
				wantIs(r.t, program, err, node.ErrUnknown)
			})
			time.Sleep(delay / 2)
		}
		both.Wait()
		if !overlapped.Load() {
			r.t.Fatal("no batch had both a journal and keys")
		}
		next := r.replaceOwner(owner, "{t}a")
		if got, want := r.words(next, "{t}a", "{t}b", "{t}c"), []int{0, 1, 1}; !slices.Equal(got, want) {
			r.t.Errorf("the keys have %v words, want %v", got, want)
		}
	})
}

// A journal that cannot be deleted must not bring back a key whose tombstone has been purged.
func TestJournalDoesNotReviveADeletedKey(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("{t}a")
		r.reject.Store(new(func(_ string, record *node.Record) error {
			if node.IsJournal(record.Key) && record.Tombstone {
				return node.ErrStoreFull
			}
			return nil
		}))
		var program sync.WaitGroup
		program.Go(func() { r.wantRun(owner, "push {t}a x; push {t}b x", "") })
		time.Sleep(delay * 3 / 2) // the keys are being written
		_, err := owner.Serve(r.t.Context(), node.Op{Kind: node.OpDelete, Key: []byte("{t}a")})
		program.Wait()
		want := []int{1, 1}
		switch {
		case errors.Is(err, node.ErrUnknown):
			r.t.Fatalf("the delete: %v", err)
		case err == nil:
			want[0] = 0
			r.eventually(time.Hour, func() error {
				if at := r.with([]byte("{t}a")); len(at) > 0 {
					return fmt.Errorf("%v still have the tombstone", at)
				}
				return nil
			})
		}
		r.reject.Store(nil)
		owner, _ = r.roles("{t}a")
		if got := r.words(owner, "{t}a", "{t}b"); !slices.Equal(got, want) {
			r.t.Errorf("the delete returned %v, and the keys have %v words, want %v", err, got, want)
		}
		r.wantNoJournal()
	})
}

// The owner dies after each record that it sends for a transaction, and so both between and within its batches. The
// next owner shows all of the transaction or nothing, applies a retry once, and leaves no journal or segment behind. It
// can do so whichever data format it writes itself.
func TestOwnerDiesDuringATransaction(t *testing.T) {
	const small = "push {t}0 x; push {t}1 x; push {t}2 x"
	cases := []struct {
		name          string
		program       string
		before, after int32 // the data formats
		records       int   // that the owner sends if it survives
	}{
		{"staged", largeProgram("{t}"), 8, 8, 13}, // four of the journal, three keys, and three segments twice
		{"format 7, then 8", small, 7, 8, 5},
		{"format 8, then 7", small, 8, 7, 5},
		{"format 8", small, 8, 8, 5},
		{"format 7", small, 7, 7, 5},
	}
	for _, c := range testtier.Pick(cases[:2], cases) {
		for arrive := range c.records + 1 {
			t.Run(fmt.Sprintf("%s/%d records", c.name, arrive), func(t *testing.T) {
				inLoopRing(t, func(r *loopRing) {
					r.format.Store(c.before)
					owner, _ := r.roles("{t}0")
					withheld := r.cutAfter(arrive)
					op := r.begin(c.program)
					_, err := owner.Serve(r.t.Context(), op)
					time.Sleep(10 * delay) // the owner cleans up after its reply
					if withheld.Load() != (arrive < c.records) {
						r.t.Errorf("the transaction did not take %d records", c.records)
					}
					r.format.Store(c.after)
					next := r.replaceOwner(owner, "{t}0")
					got := r.words(next, "{t}0", "{t}1", "{t}2")
					all, nothing := slices.Equal(got, []int{1, 1, 1}), slices.Equal(got, []int{0, 0, 0})
					if !(all && (err == nil || errors.Is(err, node.ErrUnknown))) && !(nothing && err != nil) {
						r.t.Fatalf("the program returned %v, and the keys have %v words", err, got)
					}
					r.wantNoJournal()
					op.Again(time.Second)
					r.want(next, op, "")
					if got := r.words(next, "{t}0", "{t}1", "{t}2"); !slices.Equal(got, []int{1, 1, 1}) {
						r.t.Errorf("after the retry, the keys have %v words, want one each", got)
					}
					r.wantNoJournal()
				})
			})
		}
	}
}

// cutAfter lets only the next n records reach each replica. The result becomes true when a record is withheld.
func (r *loopRing) cutAfter(n int) *atomic.Bool {
	var mu sync.Mutex
	sent, withheld := make(map[string]int), new(atomic.Bool)
	r.filter.Store(new(func(to string, records []node.Record) []node.Record {
		mu.Lock()
		defer mu.Unlock()
		if left := n - sent[to]; len(records) > left {
			records = records[:left]
			withheld.Store(true)
		}
		sent[to] += len(records)
		return records
	}))
	return withheld
}

// A server that knows only data format 7 must be able to recover the journals that this build writes in that format. It
// expects a request ID, followed by each key with the version that the transaction has read. TestJournalLeftBehind
// tests the other direction.
func TestJournalInFormat7(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		r.format.Store(7)
		owner, other := r.roles("{t}a")
		a, b := r.do(owner, putOp("{t}a", "x")).Version, r.do(owner, putOp("{t}b", "y")).Version
		var journal atomic.Pointer[node.Record]
		r.filter.Store(new(func(_ string, records []node.Record) []node.Record {
			if node.IsJournal(records[0].Key) && !records[0].Tombstone {
				journal.Store(&records[0])
			}
			return records
		}))
		r.wantRun(other, "pop {t}a; get {t}b; push {t}c z", "xy")
		written := journal.Load()
		if written == nil || written.Flags == redo.JournalFlags {
			r.t.Fatalf("got the journal %+v, want one in format 7", written)
		}
		var request node.RequestID
		parts, err := (&node.Op{Value: written.Value[copy(request[:], written.Value):]}).Parts()
		var got []string
		for _, part := range parts {
			got = append(got, fmt.Sprintf("%v %s %q %v", part.Kind, part.Key, part.Value, part.Version))
		}
		want := []string{
			fmt.Sprintf(`%v {t}a "" %v`, node.OpDelete, a),
			fmt.Sprintf(`%v {t}b "" %v`, node.OpGet, b),
			fmt.Sprintf(`%v {t}c "z" %v`, node.OpPut, node.Version{}),
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			r.t.Errorf("got %q, %v\nwant %q", got, err, want)
		}
		// That server recognizes a key that has been written by the request ID, which counts up from the journal's.
		stored, _, err := owner.disk().Get([]byte("{t}c"))
		if got, want := lastWord(stored.Request), lastWord(request)+3; err != nil || got != want || [12]byte(stored.Request[:]) != [12]byte(request[:]) {
			r.t.Errorf("the third key has the request %x, %v; the journal has %x", stored.Request, err, request)
		}
	})
}

func lastWord(id node.RequestID) uint32 { return binary.BigEndian.Uint32(id[12:]) }

// Programs keep arriving, so that each turn writes the keys of the previous one.
func TestBusyHashTagKeepsNoEarlierTurns(t *testing.T) {
	const programs, underWay = 200, 10
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("{t}a")
		var mu sync.Mutex
		var turns []weak.Pointer[node.Op]
		owner.SetRunner(func(tag node.Tag, programs [][]byte) (node.Batch, error) {
			batch, err := runLists(tag, programs)
			mu.Lock()
			defer mu.Unlock()
			turns = append(turns, weak.Make(&batch.Writes[0]))
			return batch, err
		}, nil)
		var all sync.WaitGroup
		defer all.Wait()
		for i := range programs {
			op := r.begin(fmt.Sprintf("push {t}a%d x; push {t}b%d x", i, i))
			all.Go(func() {
				if _, err := owner.Serve(r.t.Context(), op); err != nil {
					r.t.Error(err)
				}
			})
			time.Sleep(delay / 3)
		}
		runtime.GC()
		mu.Lock()
		defer mu.Unlock()
		n := len(turns)
		turns = slices.DeleteFunc(turns, func(p weak.Pointer[node.Op]) bool { return p.Value() == nil })
		if n < 3*underWay || len(turns) > underWay {
			r.t.Errorf("%d of %d turns are still in memory", len(turns), n)
		}
	})
}
