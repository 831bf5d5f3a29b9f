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

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// loopRing is a programRing of three servers, in which a test can see and disturb the batches of the owner's loop.
type loopRing struct {
	*programRing
	// filter gets the records of each message to a replica, and returns those that arrive. If it withholds any, the
	// sender gets no definite response.
	filter atomic.Pointer[func(to string, records []node.Record) []node.Record]
	// reject gets each record that a server is about to store. If it returns an error, the call stores nothing.
	reject atomic.Pointer[func(addr string, r *node.Record) error]
}

// loopValueBytes is the Config.MaxValueBytes of a loopRing. A journal of more than twice that size is staged.
const loopValueBytes = 1000

func inLoopRing(t *testing.T, f func(r *loopRing)) {
	t.Helper()
	inLoopRingWith(t, node.DefaultConfig(), nil, f)
}

func inLoopRingWith(t *testing.T, cfg node.Config, cache node.Cache, f func(r *loopRing)) {
	t.Helper()
	cfg.MaxValueBytes, cfg.TombstoneGrace, cfg.FixedTombstoneGrace = loopValueBytes, time.Minute, true
	inCluster(t, 61, cfg, func(c *cluster) {
		r := &loopRing{programRing: &programRing{cluster: c, sender: node.NewSender(1)}}
		c.cache = cache
		c.peers = func(w *wire) node.Peers { return filtered{w, r} }
		var procs []*process
		for i := range 3 {
			id, addr := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 1}, fmt.Sprintf("10.0.0.%d:7400", i+1)
			p := c.restart(id, addr, rejecting{contract.StoreOf(store.NewMemory()), addr, r})
			p.SetPlacement(ring.BySlot)
			p.SetRunner(func(tag node.Tag, programs [][]byte) (node.Batch, error) {
				r.turns.Add(1)
				return runLists(tag, programs)
			}, nil)
			procs = append(procs, p)
		}
		c.assemble(procs)
		c.converge(time.Minute)
		f(r)
	})
}

// filtered is the network of a loopRing.
type filtered struct {
	*wire
	ring *loopRing
}

func (n filtered) Exchange(ctx context.Context, to node.Member, parts []node.Part) []node.PartAnswer {
	answers := make([]node.PartAnswer, len(parts))
	for i, part := range parts {
		if len(part.Records) == 0 {
			answers[i] = n.wire.Exchange(ctx, to, parts[i:i+1])[0]
		} else {
			answers[i].Versions, answers[i].Err = n.Apply(ctx, to, part.By, part.Records, nil)
		}
	}
	return answers
}

func (n filtered) Apply(ctx context.Context, to node.Member, by node.Ballot, records []node.Record, replaces []node.Version) ([]node.Version, error) {
	arriving := records
	if filter := n.ring.filter.Load(); filter != nil && replaces == nil {
		arriving = (*filter)(to.Addr, slices.Clone(records))
	}
	if len(arriving) == len(records) {
		return n.wire.Apply(ctx, to, by, records, replaces)
	}
	_, _ = n.wire.Apply(ctx, to, by, arriving, nil) // the response is lost
	return nil, errors.New("lost")
}

// rejecting is the store of a loopRing.
type rejecting struct {
	contract.Store
	addr string
	ring *loopRing
}

func (s rejecting) check(records []node.Record) (err error) {
	reject := s.ring.reject.Load()
	for i := 0; reject != nil && err == nil && i < len(records); i++ {
		err = (*reject)(s.addr, &records[i])
	}
	return err
}

func (s rejecting) Apply(records []node.Record) ([]node.Version, error) {
	if err := s.check(records); err != nil {
		return nil, err
	}
	return s.Store.Apply(records)
}

func (s rejecting) Replace(records []node.Record, stored []node.Version) ([]bool, error) {
	if err := s.check(records); err != nil {
		return nil, err
	}
	return s.Store.Replace(records, stored)
}

// countBatches returns a counter of the messages with records that a replica gets from now on.
func (r *loopRing) countBatches(replica *process) *atomic.Int64 {
	count := new(atomic.Int64)
	r.filter.Store(new(func(to string, records []node.Record) []node.Record {
		if to == replica.addr {
			count.Add(1)
		}
		return records
	}))
	return count
}

// keysOf returns n keys of the given form that a server owns.
func (r *loopRing) keysOf(owner *process, format string, n int) (keys []string) {
	arc := owner.Status().Nodes[0].View.Arc()
	for i := 0; len(keys) < n; i++ {
		if key := fmt.Sprintf(format, i); arc.Contains(ring.BySlot.Of([]byte(key))) {
			keys = append(keys, key)
		}
	}
	return keys
}

// The writes that arrive while a batch is in flight share the next one, whether they have the same key or not. The
// writes of one key still see each other.
func TestConcurrentWritesShareBatches(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		const clients = 50
		owner, other := r.roles("counter")
		batches := r.countBatches(other)
		numbers := make([]int64, clients)
		var all sync.WaitGroup
		for i, key := range r.keysOf(owner, "key-%d", clients) {
			all.Go(func() { r.want(owner, putOp(key, "x"), "") })
			all.Go(func() {
				result, err := owner.Do(r.t.Context(), increment("counter", 1))
				if numbers[i] = result.Number; err != nil {
					r.t.Error(err)
				}
			})
			time.Sleep(delay / (2 * clients))
		}
		all.Wait()
		if slices.Sort(numbers); numbers[clients-1] != clients || len(slices.Compact(slices.Clone(numbers))) != clients {
			r.t.Errorf("the increments returned %v, want 1 to %d", numbers, clients)
		}
		if n := batches.Load(); n > 3 {
			r.t.Errorf("%d writes within one round trip took %d batches, want at most 3", 2*clients, n)
		}
	})
}

// While a program runs for a long time, the owner serves all kinds of operation on its other keys and tags.
func TestSlowTurnDelaysNoOther(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("{slow}a")
		var slow sync.WaitGroup
		var ended atomic.Bool
		slow.Go(func() {
			r.wantRun(owner, "push {slow}a x; push {slow}b x; sleep 1s", "")
			ended.Store(true)
		})
		time.Sleep(time.Millisecond)
		key, tag := r.keysOf(owner, "key-%d", 1)[0], r.keysOf(owner, "{tag-%d}", 1)[0]
		r.put(owner, key, "x")
		r.wantValue(owner, key, "x")
		r.wantRun(owner, fmt.Sprintf("push %sa x; push %[1]sb y", tag), "")
		r.wantRun(owner, largeProgram(tag), "")
		r.wantValue(owner, tag+"b", "y")
		if ended.Load() {
			r.t.Error("the other operations have waited for the slow program")
		}
		slow.Wait()
	})
}

// If the owner's store fails to store a write that the other replicas have, a near read may show that write. The next
// write must therefore build on it.
func TestWriteThatOnlyTheOwnerLacks(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("k")
		r.put(owner, "k", "10")
		r.reject.Store(new(func(addr string, _ *node.Record) error {
			if addr == owner.addr {
				return node.ErrStore
			}
			return nil
		}))
		_, err := owner.Serve(r.t.Context(), increment("k", 1))
		wantIs(r.t, "the write that the owner's store has failed", err, node.ErrUnknown)
		r.reject.Store(nil)
		var result node.Result
		r.eventually(time.Minute, func() (err error) {
			result, err = owner.Do(r.t.Context(), increment("k", 1))
			return err
		})
		if result.Number != 12 {
			r.t.Errorf("got %d, want 12, because a quorum has stored 11", result.Number)
		}
	})
}

// If only the owner has stored a write, and cannot remove it again, the write may still take effect.
func TestRollbackThatFails(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("k")
		r.put(owner, "k", "old")
		time.Sleep(delay) // until all replicas have the value
		r.reject.Store(new(func(addr string, record *node.Record) error {
			switch {
			case addr != owner.addr:
				return node.ErrStoreFull
			case string(record.Value) == "old":
				return node.ErrStore
			}
			return nil
		}))
		_, err := owner.Serve(r.t.Context(), putOp("k", "new"))
		wantIs(r.t, "the write", err, node.ErrUnknown)
		r.reject.Store(nil)
		r.wantValue(owner, "k", "new")
	})
}

// Attempts of one request that wait for the same turn have one outcome, even if a write between them changes the key.
func TestAttemptsInOneTurn(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("k")
		replace := request(put("k", "replaced", node.IfPresent), 1)
		answers := owner.DoBatch(r.t.Context(), []node.Op{replace, putOp("k", "created"), replace})
		for _, i := range []int{0, 2} {
			if err := answers[i].Err; !errors.Is(err, node.ErrCondition) || errors.Is(err, node.ErrUnknown) {
				r.t.Errorf("operation %d: got %v, want %v", i, err, node.ErrCondition)
			}
		}
		push := r.begin("push k once")
		for _, a := range owner.DoBatch(r.t.Context(), []node.Op{push, push}) {
			if a.Err != nil {
				r.t.Errorf("program %d: %v", a.Index, a.Err)
			}
		}
		r.wantValue(owner, "k", "created once")
	})
}

// largeProgram returns a program whose journal is staged. It pushes a long word to the keys 0, 1 and 2 of a tag.
func largeProgram(tag string) string {
	return fmt.Sprintf("push %s0 %s; push %[1]s1 %[2]s; push %[1]s2 %[2]s", tag, strings.Repeat("x", loopValueBytes*3/4))
}

// While a server waits for the writes that it has forwarded, its own share of that batch waits for other writes. It
// does not wait for an owner that hangs.
func TestLocalWritesWaitForOthers(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		local, remote := r.roles("key")
		own, forwarded := r.keysOf(local, "own-%d", 5), r.keysOf(remote, "forwarded-%d", 4)
		var ops []node.Op
		for _, key := range slices.Concat(own[1:], forwarded) {
			ops = append(ops, putOp(key, "x"))
		}
		var batches atomic.Int64
		r.filter.Store(new(func(to string, records []node.Record) []node.Record {
			if strings.HasPrefix(string(records[0].Key), "forwarded") {
				time.Sleep(100 * time.Millisecond)
			} else if to == remote.addr {
				batches.Add(1)
			}
			return records
		}))
		// run returns the number of batches that the local server has sent long before the remote one responds.
		run := func(anotherWrite bool) int64 {
			batches.Store(0)
			var all sync.WaitGroup
			defer all.Wait()
			all.Go(func() {
				for _, a := range local.DoBatch(r.t.Context(), ops) {
					if a.Err != nil {
						r.t.Error(a.Err)
					}
				}
			})
			time.Sleep(time.Millisecond)
			if anotherWrite {
				r.want(local, putOp(own[0], "x"), "")
			}
			time.Sleep(10 * time.Millisecond)
			return batches.Load()
		}
		got := []int64{run(true), run(true), run(true), run(true), run(false)}
		if want := []int64{2, 2, 2, 1, 1}; !slices.Equal(got, want) {
			r.t.Errorf("the runs took %v batches, want %v", got, want)
		}
	})
}
