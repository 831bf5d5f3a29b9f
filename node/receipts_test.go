package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// A retry gets the original reply and changes nothing, also after other writes and from the next two owners.
func TestProgramRetry(t *testing.T) {
	large := strings.Repeat("L", 700_000)
	for name, tc := range map[string]struct{ key, before, program, reply string }{
		"one key":            {"k", "push k a", "pop k", "a"},
		"one tagged key":     {"{t}k", "push {t}k a", "pop {t}k", "a"},
		"several keys":       {"{t}k", "push {t}k a", "pop {t}k; push {t}log x", "a"},
		"writes that cancel": {"k", "get k", "push k a; pop k", "a"},
		"a large reply":      {"k", "push k " + large, "get k; pop k", large + large},
	} {
		t.Run(name, func(t *testing.T) {
			inProgramRing(t, ring.BySlot, func(r *programRing) {
				_, via := r.roles(tc.key)
				r.wantRun(via, tc.before, "")
				op := r.begin(tc.program)
				r.want(via, op, tc.reply)
				for range 20 { // more than a History holds
					r.put(via, tc.key, "later")
				}
				r.wantRun(via, "push "+tc.key+" words", "")
				op.Again(time.Second)
				for range 2 {
					r.want(via, op, tc.reply)
					via = r.failOver(tc.key)
					r.want(via, op, tc.reply)
					time.Sleep(20 * time.Second) // for repair
				}
				r.wantValue(via, tc.key, "later words")
			})
		})
	}
}

// Two copies of a program in one message have one effect and the same reply.
func TestCopiesOfAProgramInOneTurn(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, _ := r.roles("k")
		r.put(owner, "k", "a b")
		op := r.begin("pop k")
		for _, a := range owner.DoBatch(r.t.Context(), []node.Op{op, op}) {
			if a.Err != nil || string(a.Result.Value) != "a" {
				r.t.Errorf("copy %d: got %q, %v", a.Index, a.Result.Value, a.Err)
			}
		}
		r.wantValue(owner, "k", "b")
	})
}

// A duplicate of a program that arrives after the sender has received a reply must not pop an element, because no
// client would get that element.
func TestLateCopyOfAProgram(t *testing.T) {
	for name, answer := range map[string]func(r *programRing, via *process, pop node.Op) *process{
		"it found nothing": func(r *programRing, via *process, pop node.Op) *process {
			r.want(via, pop, "")
			return via
		},
		"its retry found nothing": func(r *programRing, via *process, pop node.Op) *process {
			pop.Again(time.Second)
			r.want(via, pop, "")
			return r.failOver("k")
		},
		"its receipt is gone": func(r *programRing, via *process, pop node.Op) *process {
			r.put(via, "k", "a")
			r.want(via, pop, "a")
			r.sender.End(&pop)
			r.wantRun(via, "push k b", "")
			return via
		},
	} {
		t.Run(name, func(t *testing.T) {
			inProgramRing(t, ring.BySlot, func(r *programRing) {
				_, via := r.roles("k")
				pop := r.begin("pop k")
				via = answer(r, via, pop)
				r.put(via, "k", "element")
				if got, _ := via.Do(r.t.Context(), pop); string(got.Value) == "element" {
					r.t.Error("the late copy has popped the element")
				}
				r.wantValue(via, "k", "element")
			})
		})
	}
}

// Receipts are not kept forever, so a very late retry is rejected.
func TestReceiptsExpire(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, via := r.roles("k")
		op := r.begin("push k a")
		r.want(via, op, "")
		age := 2*time.Minute + 2*r.cfg.MaxClockAhead + time.Second
		time.Sleep(age)
		r.put(via, "k", "v")
		if record, _, _ := owner.store.GetAt(ring.BySlot.Of([]byte("k")), []byte("k")); record.Receipts != "" || string(record.Value) != "v" {
			r.t.Errorf("got the record %+v, want it without receipts", record)
		}
		op.Again(age)
		if _, err := via.Do(r.t.Context(), op); !errors.Is(err, node.ErrForgotten) {
			r.t.Errorf("got %v, want %v", err, node.ErrForgotten)
		}
	})
}

// A retry that waits in the queue until its receipt has been dropped must not run again.
func TestRetryOutwaitsItsReceipt(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, _ := r.roles("k")
		op := r.begin("push k a")
		r.want(owner, op, "")
		slow := readOnly(fmt.Sprintf("push k b; sleep %v", 2*time.Minute+2*r.cfg.MaxClockAhead+time.Second))
		node.NewSender(2).Begin(&slow)
		var running sync.WaitGroup
		running.Go(func() { r.want(owner, slow, "") })
		time.Sleep(time.Second)
		op.Again(time.Second)
		if _, err := owner.Do(r.t.Context(), op); !errors.Is(err, node.ErrForgotten) {
			r.t.Errorf("got %v, want %v", err, node.ErrForgotten)
		}
		running.Wait()
		r.wantValue(owner, "k", "a b")
	})
}

// A large reply is stored only until its sender has received it.
func TestLargeRepliesAreDeleted(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, via := r.roles("k")
		word := strings.Repeat("L", 10_000)
		for range 5 {
			r.wantRun(via, "push k "+word+"; pop k", word)
		}
		time.Sleep(time.Second)
		if n := r.stored(owner, "\x00chord.reply"); n != 1 {
			r.t.Errorf("the owner stores %d replies, want only the last", n)
		}
	})
}

// If the store accepts a journal but none of its keys, the program has had no effect, and its retry must run.
func TestAbortedJournalRevokesReceipts(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		_, via := r.roles("{t}a")
		op := r.begin("push {t}a x; push {t}b y")
		r.full.Store(new("{t}"))
		if _, err := via.Do(r.t.Context(), op); !errors.Is(err, node.ErrStoreFull) || errors.Is(err, node.ErrUnknown) {
			r.t.Fatalf("got %v, want %v", err, node.ErrStoreFull)
		}
		r.full.Store(nil)
		time.Sleep(time.Second)
		op.Again(time.Second) // as if the error had been lost
		r.want(via, op, "")
		r.want(via, readOnly("get {t}a; get {t}b"), "xy")
	})
}

// If only some keys of a journal could be written, the next owner writes the others before it answers the retry.
func TestRetryFinishesTheJournal(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, via := r.roles("{t}a")
		r.put(via, "{t}a", "x")
		op := r.begin("pop {t}a; push {t}b x")
		r.torn.Store(new("{t}b"))
		if _, err := via.Do(r.t.Context(), op); !errors.Is(err, node.ErrUnknown) {
			r.t.Fatalf("got %v, want %v", err, node.ErrUnknown)
		}
		r.kill(owner)
		r.torn.Store(nil)
		r.ideal(time.Minute)
		op.Again(time.Second)
		r.want(via, op, "x")
		r.want(via, readOnly("get {t}a; get {t}b"), "x")
		r.wantValue(via, "{t}b", "x")
	})
}

// losesRange is a network on which the first operation is applied, but its owner then reports that it has lost the key
// range halfway. All later operations are refused.
type losesRange struct {
	*wire
	calls *int
}

func (n losesRange) Do(ctx context.Context, to ring.Ref, op node.Op) (node.Result, error) {
	if op.Reads() {
		return n.wire.Do(ctx, to, op)
	}
	if *n.calls++; *n.calls > 1 {
		return node.Result{}, node.ErrStoreFull
	}
	_, err := n.wire.Do(ctx, to, op)
	return node.Result{}, errors.Join(err, fmt.Errorf("%w: %w", node.ErrUnknown, &node.NotOwnerError{}))
}

// A server that forwards a transaction does not forget an unknown outcome when it tries the next owner.
func TestUnknownOutcomeFromAFormerOwner(t *testing.T) {
	calls := 0
	inTaggedCluster(t, 1, 3, func(c *cluster) { c.peers = func(w *wire) node.Peers { return losesRange{w, &calls} } }, func(c *cluster, _ []*process) {
		_, via := (&programRing{cluster: c}).roles("{t}a")
		if err := c.txn(via, putOp("{t}a", "x"), putOp("{t}b", "y")); !errors.Is(err, node.ErrUnknown) {
			c.t.Errorf("got %v, want %v", err, node.ErrUnknown)
		}
		c.wantValue(via, "{t}b", "y")
	})
}
