package node_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// timedRing is a ring whose servers agree on the time, and run programs with runLists.
type timedRing struct {
	programRing
	stall      atomic.Int64 // how long the next write to any store takes
	clockStall atomic.Int64 // how long the next save of any server's clock takes
}

// stallingStore is the store of a timedRing.
type stallingStore struct {
	node.Store
	ring *timedRing
}

func (s stallingStore) Apply(records []node.Record) ([]node.Version, error) {
	time.Sleep(time.Duration(s.ring.stall.Swap(0)))
	return s.Store.Apply(records)
}

func inTimedRing(t *testing.T, servers int, f func(r *timedRing)) {
	t.Helper()
	inCluster(t, 60, node.DefaultConfig(), func(c *cluster) {
		c.timed = true
		r := &timedRing{programRing: programRing{cluster: c, sender: node.NewSender(1)}}
		var procs []*process
		for i := range servers {
			id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 4}
			procs = append(procs, r.startServer(id, fmt.Sprintf("10.0.0.%d:7400", i+1), stallingStore{store.NewMemory(), r}))
		}
		c.assemble(procs)
		c.converge(time.Minute)
		f(r)
	})
}

func (r *timedRing) startServer(id node.Identity, addr string, st node.Store) *process {
	p := r.restart(id, addr, st)
	p.SetPlacement(ring.BySlot)
	p.SetRunner(runLists, nil)
	p.RecallClock(time.Time{}, func(time.Time) error {
		time.Sleep(time.Duration(r.clockStall.Swap(0)))
		return nil
	})
	return p
}

// reboot kills a server, which erases its memory of requests, and lets it join again.
func (r *timedRing) reboot(p, via *process) {
	r.t.Helper()
	r.kill(p)
	r.ideal(time.Minute)
	if err := r.startServer(p.id, p.addr, p.store).Join(r.t.Context(), []string{via.addr}); err != nil {
		r.t.Fatal(err)
	}
	r.converge(time.Minute)
}

// stamped returns op as a sender on server p sends it now, if it waits for the given time.
func stamped(p *process, op node.Op, timeout time.Duration) node.Op {
	if op.Request == (node.RequestID{}) {
		op.Request = node.RequestID{60}
	}
	t := p.RingTime()
	t.Stamp(&op, t.Local, t.Local.Add(timeout))
	return op
}

// "No write begins later than 1 s after its deadline", and a write that is delayed for less than its timeout is
// applied. The sender's clock is wrong by an hour.
func TestNoWriteBeginsAfterItsDeadline(t *testing.T) {
	const timeout = 3 * time.Second
	for name, write := range map[string]func(r *timedRing) node.Op{
		"put":       func(*timedRing) node.Op { return putOp("{t}k", "2") },
		"delete":    func(*timedRing) node.Op { return node.Op{Kind: node.OpDelete, Key: []byte("{t}k")} },
		"increment": func(*timedRing) node.Op { return node.Op{Kind: node.OpIncrement, Key: []byte("{t}k"), Add: 1} },
		"program":   func(r *timedRing) node.Op { return r.begin("push {t}k 2") },
		"transaction": func(*timedRing) node.Op {
			op, _ := node.Txn([]node.Op{putOp("{t}k", "2"), putOp("{t}other", "2")}) // the parts are valid
			return op
		},
	} {
		t.Run(name, func(t *testing.T) {
			inTimedRing(t, 3, func(r *timedRing) {
				owner, via := r.roles("{t}k")
				via.ahead.Store(int64(time.Hour))
				time.Sleep(10 * time.Second)
				r.put(via, "{t}k", "1")
				op := stamped(via, write(r), timeout)
				time.Sleep(timeout + time.Second)
				if _, err := owner.Serve(r.t.Context(), op); !errors.Is(err, node.ErrOverdue) || errors.Is(err, node.ErrUnknown) {
					r.t.Errorf("a late write: got %v, want %v", err, node.ErrOverdue)
				}
				r.wantValue(via, "{t}k", "1")

				op = stamped(via, op, timeout)
				time.Sleep(timeout)
				if got, err := via.Do(r.t.Context(), op); err != nil || !got.Fresh {
					r.t.Errorf("a write that is just in time: got %+v, %v", got, err)
				}
			})
		})
	}
}

// An owner that has been idle saves its clock's bound before it assigns a version. A write's deadline can pass meanwhile.
func TestDeadlinePassesWhileClockIsSaved(t *testing.T) {
	inTimedRing(t, 3, func(r *timedRing) {
		owner, via := r.roles("{t}k")
		r.put(via, "{t}k", "1")
		time.Sleep(10 * time.Second)
		r.clockStall.Store(int64(3 * time.Second))
		op := stamped(via, putOp("{t}k", "2"), time.Second)
		if _, err := owner.Serve(r.t.Context(), op); !errors.Is(err, node.ErrOverdue) || errors.Is(err, node.ErrUnknown) {
			r.t.Errorf("got %v, want %v", err, node.ErrOverdue)
		}
		r.wantValue(via, "{t}k", "1")
	})
}

// The deadline is checked when the version is assigned. A program that outlasts its deadline commits nothing, and does
// not fail the other programs of its turn.
func TestProgramOutlastsItsDeadline(t *testing.T) {
	for _, program := range []string{"push k late; sleep 3s", "push {t}k late; push {t}other late; sleep 3s"} {
		inTimedRing(t, 3, func(r *timedRing) {
			slow := r.begin(program)
			key := string(slow.Key)
			owner, _ := r.roles(key)
			answers := owner.DoBatch(r.t.Context(), []node.Op{
				stamped(owner, slow, time.Second), stamped(owner, r.begin("push "+key+" patient"), 20*time.Second),
			})
			if err := answers[0].Err; !errors.Is(err, node.ErrOverdue) || errors.Is(err, node.ErrUnknown) || answers[1].Err != nil {
				r.t.Errorf("%s: got %v and %v, want %v and no error", program, err, answers[1].Err, node.ErrOverdue)
			}
			r.wantValue(owner, key, "patient")
		})
	}
}

// A program whose deadline passes while the owner is still reading its key does not start.
func TestProgramExpiresBeforeItStarts(t *testing.T) {
	inTimedRing(t, 3, func(r *timedRing) {
		owner, _ := r.roles("k")
		r.put(owner, "k", "1")
		owner.SetRunner(func(tag node.Tag, programs [][]byte) (node.Batch, error) {
			r.t.Errorf("%q has started", programs)
			return runLists(tag, programs)
		}, nil)
		const timeout = 100 * time.Millisecond
		time.Sleep(10 * delay) // until the last replica has the put
		r.stall.Store(int64(2 * time.Second))
		var write sync.WaitGroup
		defer write.Wait()
		write.Go(func() { // the program's first read waits for this write
			_, _ = owner.Serve(r.t.Context(), stamped(owner, node.Op{Kind: node.OpIncrement, Key: []byte("k"), Add: 1}, timeout))
		})
		time.Sleep(5 * timeout)
		_, err := owner.Serve(r.t.Context(), stamped(owner, r.begin("push k late"), timeout))
		if !errors.Is(err, node.ErrOverdue) || errors.Is(err, node.ErrUnknown) {
			r.t.Errorf("got %v, want %v", err, node.ErrOverdue)
		}
	})
}

// A server gives the deadline of the context to a write that has none.
func TestServerStampsWritesOfOldClients(t *testing.T) {
	inTimedRing(t, 3, func(r *timedRing) {
		owner, via := r.roles("k")
		if _, err := via.Do(r.t.Context(), r.begin("push k late; sleep 31s")); err == nil {
			r.t.Error("a program has committed more than 30 s after it was sent")
		}
		time.Sleep(time.Minute)
		r.wantRun(owner, "get k", "")
	})
}

// A program is the read that settles an unknown outcome: it waits for a write that began in time and is still running.
func TestProgramAwaitsOverdueWrite(t *testing.T) {
	inTimedRing(t, 3, func(r *timedRing) {
		owner, via := r.roles("k")
		r.put(via, "k", "1")
		time.Sleep(10 * delay) // until the last replica has the put
		r.stall.Store(int64(3 * time.Second))
		var write sync.WaitGroup
		defer write.Wait()
		write.Go(func() {
			_, _ = owner.Serve(r.t.Context(), stamped(via, node.Op{Kind: node.OpIncrement, Key: []byte("k"), Add: 1}, time.Second))
		})
		time.Sleep(2 * time.Second)
		r.want(via, readOnly("get k"), "2")
	})
}

// Once a program has found that a write with an unknown outcome is absent, the write stays absent, even though the
// previous owner has stored it.
func TestSettledWriteStaysAbsent(t *testing.T) {
	inTimedRing(t, 3, func(r *timedRing) {
		owner, via := r.roles("k")
		r.put(via, "k", "old")
		r.isolate(owner, errSilent)
		if _, err := owner.Serve(r.t.Context(), stamped(owner, putOp("k", "unknown"), time.Second)); !errors.Is(err, node.ErrUnknown) {
			r.t.Fatalf("got %v, want %v", err, node.ErrUnknown)
		}
		time.Sleep(10 * time.Second)
		r.want(via, readOnly("get k"), "old")
		r.isolate(owner, nil)
		r.converge(time.Minute)
		for _, p := range r.all() {
			r.want(p, readOnly("get k"), "old")
		}
	})
}

// Guarantee 48: a replica that restarted before a write was sent can vouch that the write has not been applied.
func TestRetrySoonAfterARestart(t *testing.T) {
	inTimedRing(t, 3, func(r *timedRing) {
		owner, via := r.roles("k")
		third := r.all()[slices.IndexFunc(r.all(), func(p *process) bool { return p != owner && p != via })]
		r.reboot(third, via)
		time.Sleep(r.cfg.MaxClockAhead)
		r.put(via, "k", "before")
		began := time.Now()
		r.failOver("k")
		op := putOp("k", "retried")
		op.Again(time.Since(began))
		r.do(via, stamped(via, op, time.Second))
		r.wantValue(via, "k", "retried")
	})
}

// A server that joins the replica set of one key range can still vouch for the key ranges that it had before.
func TestRetryWhileReplicaSetsChange(t *testing.T) {
	inTimedRing(t, 5, func(r *timedRing) {
		const keys = 40
		via, victim := r.all()[0], r.all()[1]
		for i := range keys {
			r.put(via, fmt.Sprint("k", i), "before")
		}
		began := time.Now()
		if err := victim.Leave(r.t.Context()); err != nil {
			r.t.Fatal(err)
		}
		r.kill(victim)
		r.converge(time.Minute)
		for i := range keys {
			op := putOp(fmt.Sprint("k", i), "retried")
			op.Request = node.RequestID{1, byte(i)}
			op.Again(time.Since(began))
			r.do(via, stamped(via, op, time.Second))
		}
	})
}

// A first attempt that is stuck while its retry is applied must not be applied again, even if it arrives before its
// deadline and no replica remembers the retry.
func TestStuckWriteAfterAllReplicasRestart(t *testing.T) {
	inTimedRing(t, 3, func(r *timedRing) {
		procs := r.all()
		first := stamped(procs[0], putOp("k", "stuck"), 30*time.Second)
		retry := first
		retry.Again(time.Millisecond)
		r.do(procs[0], retry)
		r.put(procs[0], "k", "newer")
		for i, p := range procs {
			r.reboot(p, procs[(i+1)%len(procs)])
		}
		time.Sleep(2 * time.Second)
		owner, via := r.roles("k")
		if time.Now().UnixMilli() > first.Deadline {
			r.t.Fatal("the restarts took so long that the deadline has passed")
		}
		if _, err := owner.Serve(r.t.Context(), first); !errors.Is(err, node.ErrOverdue) {
			r.t.Errorf("got %v, want %v", err, node.ErrOverdue)
		}
		r.wantValue(via, "k", "newer")
	})
}

// A sender whose time is ahead hides for how long its retry was in flight. Replicas that have restarted meanwhile must
// not vouch that the first attempt was not applied.
func TestStuckRetryOfASenderThatIsAhead(t *testing.T) {
	inTimedRing(t, 3, func(r *timedRing) {
		procs := r.all()
		first := stamped(procs[0], putOp("k", "stuck"), 30*time.Second)
		r.do(procs[0], first)
		retry := first
		retry.Again(time.Millisecond)
		retry.Issued, retry.Deadline = first.Issued+time.Hour.Milliseconds(), first.Deadline+time.Hour.Milliseconds()
		r.put(procs[0], "k", "newer")
		for i, p := range procs {
			r.reboot(p, procs[(i+1)%len(procs)])
		}
		time.Sleep(2 * time.Second)
		owner, via := r.roles("k")
		if _, err := owner.Serve(r.t.Context(), retry); !errors.Is(err, node.ErrForgotten) {
			r.t.Errorf("got %v, want %v", err, node.ErrForgotten)
		}
		r.wantValue(via, "k", "newer")
	})
}

// A first attempt arrives after its retry, and after so many other writes that the replicas have forgotten that retry.
func TestDelayedWriteAfterForgottenRetry(t *testing.T) {
	inCluster(t, 92, node.DefaultConfig(), func(c *cluster) {
		c.timed = true
		c.bootstrap(3, 1)
		c.converge(time.Minute)
		time.Sleep(time.Minute)
		p := c.owner("key")
		first := putOp("key", "old")
		first.Request, first.Issued, first.Deadline = node.RequestID{0, 1}, time.Now().UnixMilli(), time.Now().Add(time.Minute).UnixMilli()
		time.Sleep(100 * time.Millisecond)
		retry := first
		retry.Again(100 * time.Millisecond)
		c.do(p, retry)
		c.put(p, "key", "new")
		for i := range 10_000 { // all in the same shard of the request table
			for _, replica := range c.all() {
				replica.Give(node.RequestID{0, 2, byte(i), byte(i >> 8)}, node.Version{Time: 1})
			}
		}
		_, err := p.Serve(c.t.Context(), first)
		wantIs(c.t, "the first attempt", err, node.ErrOverdue)
		c.wantValue(p, "key", "new")
	})
}
