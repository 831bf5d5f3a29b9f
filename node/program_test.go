package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// Programs from all servers run in order and share commits, while single writes of the same key still get their turn.
func TestProgramsShareCommits(t *testing.T) {
	for key, program := range map[string]string{"q": "push q %s", "{a}q": "push {a}q %s", "{b}q": "push {b}q %[1]s; push {b}log %[1]s"} {
		inProgramRing(t, ring.BySlot, func(r *programRing) {
			const clients, each = 40, 10
			procs := r.all()
			var all sync.WaitGroup
			var programsLeft atomic.Int64
			programsLeft.Store(clients * each)
			for client := range clients {
				all.Go(func() {
					for i := range each {
						r.wantRun(procs[client%len(procs)], fmt.Sprintf(program, fmt.Sprint(client, "-", i)), "")
						programsLeft.Add(-1)
					}
				})
			}
			time.Sleep(2 * delay)
			r.do(procs[0], node.Op{Kind: node.OpAppend, Key: []byte(key), Value: []byte(" single")})
			if programsLeft.Load() == 0 {
				r.t.Errorf("%s: the single write waited for all programs", key)
			}
			all.Wait()
			words := strings.Fields(string(r.do(procs[1], node.Op{Kind: node.OpGet, Key: []byte(key)}).Value))
			if slices.Sort(words); len(words) != clients*each+1 || len(slices.Compact(words)) != len(words) {
				r.t.Errorf("%s: got %d words, want %d different ones", key, len(words), clients*each+1)
			}
			if turns := r.turns.Load(); turns > clients*each/4 {
				r.t.Errorf("%s: %d programs took %d turns", key, clients*each, turns)
			}
			time.Sleep(time.Second)
			if owner, _ := r.roles(key); r.stored(owner, "\x00chord.journal") != 0 {
				r.t.Errorf("%s: an idle tag has kept its journal", key)
			}
		})
	}
}

// A stream of single writes cannot keep invalidating a program on a key without a tag.
func TestProgramAmongSingleWrites(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, other := r.roles("k")
		var done atomic.Bool
		var writers sync.WaitGroup
		for range 4 {
			writers.Go(func() {
				for !done.Load() {
					r.do(owner, node.Op{Kind: node.OpAppend, Key: []byte("k"), Value: []byte(" w")})
				}
			})
		}
		r.wantRun(other, "push k p; sleep 20ms", "")
		done.Store(true)
		writers.Wait()
		if got := string(r.do(other, node.Op{Kind: node.OpGet, Key: []byte("k")}).Value); strings.Count(got, "p") != 1 {
			r.t.Errorf("got %q, want one p", got)
		}
	})
}

// A slow program does not delay the programs on other keys that arrived in the same message.
func TestSlowProgramDelaysOnlyItsKey(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, _ := r.roles("slow")
		var ops []node.Op
		for i := 0; len(ops) < 4; i++ {
			if p, _ := r.roles(fmt.Sprint("k", i)); p == owner {
				ops = append(ops, r.begin(fmt.Sprint("push k", i, " x")))
			}
		}
		ops = slices.Insert(ops, 2, r.begin("push slow x; sleep 1s"))
		began := time.Now()
		var answered sync.WaitGroup
		answered.Add(len(ops))
		owner.ServeAll(r.t.Context(), ops, func(answers []node.Answer) {
			for _, a := range answers {
				// A program needs a few round trips. Behind the slow one, it would need a second.
				if took := time.Since(began); a.Err != nil || a.Index != 2 && took > 100*time.Millisecond {
					r.t.Errorf("program %d: %v after %v of virtual time", a.Index, a.Err, took)
				}
				answered.Done()
			}
		})
		answered.Wait()
	})
}

// The operations behind a slow program fail with an error that their senders can tell from a lack of replicas.
func TestOperationsBehindSlowProgramAreQueued(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, _ := r.roles("{t}slow")
		var slow sync.WaitGroup
		defer slow.Wait()
		slow.Go(func() { r.wantRun(owner, "push {t}slow x; sleep 4s", "") })
		time.Sleep(time.Millisecond)
		_, err := owner.Serve(r.t.Context(), putOp("{t}other", "v"))
		if !errors.Is(err, node.ErrQueued) || !errors.Is(err, node.ErrConsistency) || errors.Is(err, node.ErrUnknown) {
			r.t.Errorf("got %v, want a definite ErrQueued that matches ErrConsistency", err)
		}
	})
}

// A program whose sender has given up does not start.
func TestProgramPastItsDeadline(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, _ := r.roles("k")
		var slow sync.WaitGroup
		slow.Go(func() { r.wantRun(owner, "push k first; sleep 1s", "") })
		time.Sleep(time.Millisecond)
		ctx, cancel := context.WithTimeout(r.t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := owner.Serve(ctx, r.begin("push k late")); !errors.Is(err, context.DeadlineExceeded) {
			r.t.Errorf("got %v, want a timeout", err)
		}
		slow.Wait()
		r.want(owner, readOnly("get k"), "first")
	})
}

// A full store admits a pop, even if it was waiting together with a push.
func TestProgramsInAFullStore(t *testing.T) {
	for _, programs := range [][3]string{{"push k a; push k b", "push k c", "pop k"}, {"push {t}k a; push {t}k b", "push {t}k c", "pop {t}k; get {t}other"}} {
		inProgramRing(t, ring.BySlot, func(r *programRing) {
			key := string(readOnly(programs[0]).Key)
			owner, _ := r.roles(key)
			r.wantRun(owner, programs[0], "")
			r.full.Store(new("growth"))
			answers := owner.DoBatch(r.t.Context(), []node.Op{r.begin(programs[1]), r.begin(programs[2])})
			if err := answers[0].Err; !errors.Is(err, node.ErrStoreFull) || errors.Is(err, node.ErrUnknown) {
				r.t.Errorf("the push: got %v, want %v", err, node.ErrStoreFull)
			}
			if a := answers[1]; a.Err != nil || string(a.Result.Value) != "a" {
				r.t.Errorf("the pop: got %q, %v", a.Result.Value, a.Err)
			}
			r.wantValue(owner, key, "b")
		})
	}
}

// A move that has committed its journal in the reserve of the owner's store can also write its keys there. Otherwise
// the unfinished journal would block the tag.
func TestMoveAtAnOwnerThatIsShortOfMemory(t *testing.T) {
	inCluster(t, 52, node.DefaultConfig(), func(c *cluster) {
		r, capacity := &programRing{cluster: c, sender: node.NewSender(1)}, store.NewCapacity(1<<20)
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.0.1:7400", store.NewMemoryIn(capacity))
		p.SetPlacement(ring.BySlot)
		p.SetRunner(runLists, nil)
		c.assemble([]*process{p})
		r.wantRun(p, "push {t}from a; push {t}from b", "")
		capacity.SetShort(true)
		r.wantRun(p, "get {t}to; move {t}from {t}to", "")
		r.want(p, readOnly("get {t}to; get {t}from"), "ab")
	})
}

// Programs that fit in a journal of format 7 one by one succeed, even if they do not fit together.
func TestTurnLargerThanAJournal(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		r.format.Store(7)
		owner, _ := r.roles("{t}0")
		word := strings.Repeat("x", r.cfg.MaxValueBytes)
		var ops []node.Op
		for i := range 3 {
			ops = append(ops, r.begin(fmt.Sprintf("push {t}%d %s", i, word)))
		}
		for _, a := range owner.DoBatch(r.t.Context(), ops) {
			if a.Err != nil {
				r.t.Errorf("program %d: %v", a.Index, a.Err)
			}
		}
		if _, err := r.run(owner, fmt.Sprintf("push {t}a %s; push {t}b %[1]s; push {t}c %[1]s", word)); !errors.Is(err, node.ErrInvalid) {
			r.t.Errorf("one program that is too large: got %v, want %v", err, node.ErrInvalid)
		}
		r.want(owner, readOnly("get {t}a"), "")
	})
}

func TestInvalidPrograms(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, other := r.roles("{t}k")
		refused := func(why string, op node.Op, want error) {
			t.Helper()
			if _, err := other.Do(r.t.Context(), op); !errors.Is(err, want) || errors.Is(err, node.ErrUnknown) {
				r.t.Errorf("%s: got %v, want %v", why, err, want)
			}
		}
		refused("a write without a receipt", readOnly("push {t}k x"), node.ErrInvalid)
		refused("another tag", r.begin("push {t}k x; get {u}k"), node.ErrApart)
		refused("a key that is named like the tag", r.begin("push {t}k x; get t"), node.ErrApart)
		refused("two keys without a tag", r.begin("push a x; get b"), node.ErrApart)
		refused("the journal", r.begin("push {t}k x; get \x00chord.journal\x00{t}"), node.ErrApart)
		replica := r.with([]byte("{t}k"))
		r.put(other, "{t}k", "v")
		if len(replica) != 0 {
			r.t.Errorf("a refused program has written to %v", replica)
		}
		owner.SetRunner(runLists, func(addr string) bool { return addr != owner.addr })
		op := r.begin("push {t}k x")
		refused("an outdated replica", op, node.ErrInvalid)
		op.Again(time.Second)
		if _, err := other.Do(r.t.Context(), op); !errors.Is(err, node.ErrUnknown) {
			r.t.Errorf("the refusal of a retry: got %v, want %v, because the first attempt may have been applied", err, node.ErrUnknown)
		}
		r.wantValue(other, "{t}k", "v")
	})
}

// With SHA-256 placement the pages of a collection belong to any server, and a hash tag means nothing.
func TestPagesWithOtherOwners(t *testing.T) {
	var sha256 ring.Placement
	inProgramRing(t, sha256, func(r *programRing) {
		_, other := r.roles("{t}k")
		for i := range 20 {
			r.wantRun(other, fmt.Sprintf("push {t}k x; page {t}page%d %[1]d", i), fmt.Sprint(i))
		}
		if _, err := r.run(other, "push {t}k x; get {t}other"); !errors.Is(err, node.ErrApart) {
			r.t.Errorf("two keys: got %v, want %v", err, node.ErrApart)
		}
	})
}

// An owner that has been replaced without noticing does not reply with what it has in its store.
func TestProgramAtReplacedOwner(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, other := r.roles("k")
		r.put(other, "k", "before")
		r.setFault(owner.addr, errSilent)
		r.eventually(10*time.Second, func() error {
			_, err := other.Do(r.t.Context(), putOp("k", "after"))
			return err
		})
		if got, err := owner.Serve(r.t.Context(), readOnly("get k")); err == nil && string(got.Value) != "after" {
			r.t.Errorf("got %q", got.Value)
		}
	})
}

// A value that a program has read survives the loss of the owner, even if its write had reached no other replica.
func TestProgramReadsOnlyCommittedValues(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, _ := r.roles("{t}b")
		r.put(owner, "{t}b", "old")
		time.Sleep(time.Second)
		r.isolate(owner, errors.New("lost"))
		if _, err := owner.Serve(r.t.Context(), putOp("{t}b", "new")); !errors.Is(err, node.ErrUnknown) {
			r.t.Fatalf("got %v, want %v", err, node.ErrUnknown)
		}
		r.isolate(owner, nil)
		r.want(owner, readOnly("get {t}a; get {t}b"), "new")
		r.kill(owner)
		r.ideal(time.Minute)
		r.wantValue(r.all()[0], "{t}b", "new")
	})
}

// A server that loses a key range during a turn and regains it must not commit what it read before.
func TestTurnKeepsItsBallot(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, other := r.roles("{t}a")
		var slow sync.WaitGroup
		slow.Go(func() {
			owner.DoBatch(r.t.Context(), []node.Op{r.begin("push {t}a program; get {t}b; sleep 5m")})
		})
		time.Sleep(time.Second)
		r.isolate(owner, fmt.Errorf("%w: connection refused", node.ErrUnreachable))
		r.eventually(time.Minute, func() error {
			_, err := other.Do(r.t.Context(), putOp("{t}a", "single"))
			return err
		})
		r.isolate(owner, nil)
		slow.Wait()
		if now, _ := r.roles("{t}a"); now != owner {
			r.t.Fatal("the server has not regained the key range")
		}
		r.wantValue(other, "{t}a", "single")
	})
}

// A journal may be larger than a value. That holds for programs, and for transactions on a tag that programs have used.
func TestJournalLargerThanAValue(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		_, via := r.roles("{t}a")
		word := strings.Repeat("x", r.cfg.MaxValueBytes*3/4)
		r.wantRun(via, "push {t}a small; push {t}b small", "")
		if err := r.txn(via, putOp("{t}a", word), putOp("{t}b", word)); err != nil {
			r.t.Errorf("the transaction: %v", err)
		}
		r.wantRun(via, fmt.Sprintf("push {t}c %s; push {t}d %[1]s", word), "")
		r.want(via, readOnly("get {t}b; get {t}d"), word+word)
	})
}

// If two keys expire at the same time, a program sees both or neither.
func TestKeysExpireDuringATurn(t *testing.T) {
	inProgramRing(t, ring.BySlot, func(r *programRing) {
		owner, _ := r.roles("{t}a")
		expires := time.Now().Add(time.Minute).UnixMilli()
		for _, key := range []string{"{t}a", "{t}b"} {
			put := putOp(key, "x")
			put.Expires = expires
			r.want(owner, put, "")
		}
		r.want(owner, readOnly("get {t}a; sleep 61s; get {t}b"), "")
	})
}

// A program reports no more acknowledgments than its pages have received from other replica sets.
func TestProgramCountsAcksOfPages(t *testing.T) {
	inCluster(t, 52, node.DefaultConfig(), func(c *cluster) {
		r := &programRing{cluster: c, sender: node.NewSender(1)}
		var procs []*process
		for _, quorum := range []int{3, 1, 3} {
			c.cfg.WriteQuorum = quorum
			p := c.start(1)
			p.SetPlacement(ring.BySHA256)
			p.SetRunner(runLists, nil)
			procs = append(procs, p)
		}
		c.assemble(procs)
		c.ideal(time.Minute)
		keyOf := make(map[*process]string)
		for i := range 100 {
			key := fmt.Sprint("k", i)
			for _, p := range procs {
				if _, err := p.Serve(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key)}); err == nil {
					keyOf[p] = key
				}
			}
		}
		for pageOwner, wantAll := range map[*process]bool{procs[1]: false, procs[2]: true} {
			got, err := procs[0].Do(c.t.Context(), r.begin(fmt.Sprintf("push %s x; page %s v", keyOf[procs[0]], keyOf[pageOwner])))
			if err != nil || (got.Acks == 3) != wantAll {
				c.t.Errorf("page at %s: got %d acknowledgments and %v, want all three: %v", pageOwner.addr, got.Acks, err, wantAll)
			}
		}
	})
}
