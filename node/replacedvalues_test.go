package node_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/readahead"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

const (
	bigValueBytes = 512 << 10
	budgetValues  = 16 // big values that fit in a budget of a server with the default limit on values
)

// copyingStore returns a copy of each big value, as a store on disk does, and can tell how many of them are in memory.
type copyingStore struct {
	contract.Store
	latency     atomic.Int64 // of Apply
	readLatency atomic.Int64 // of GetAt, after it has made its copy
	pending     atomic.Int64 // records in calls of Apply

	reads     atomic.Int64 // of big values
	full      atomic.Bool  // Apply rejects everything but journals
	estimates atomic.Bool  // the store implements readahead.Store
	cold      atomic.Bool  // Prefetch reports that reads wait for the disk
	neighbor  atomic.Int64 // the least size that it estimates
	estimate  atomic.Int64 // replaces all estimates, unless it is 0

	mu     sync.Mutex
	copies []weak.Pointer[byte]
}

func (s *copyingStore) GetAt(place ring.ID, key []byte) (node.Record, bool, error) {
	r, found, err := s.Store.GetAt(place, key)
	if len(r.Value) >= bigValueBytes {
		s.reads.Add(1)
		r.Value = bytes.Clone(r.Value)
		s.mu.Lock()
		s.copies = append(s.copies, weak.Make(&r.Value[0]))
		s.mu.Unlock()
		time.Sleep(time.Duration(s.readLatency.Load()))
	}
	return r, found, err
}

func (s *copyingStore) Apply(records []node.Record) ([]node.Version, error) {
	if s.full.Load() && slices.ContainsFunc(records, func(r node.Record) bool { return !kv.IsJournal(r.Key) }) {
		return nil, node.ErrStoreFull
	}
	s.pending.Add(int64(len(records)))
	defer s.pending.Add(int64(-len(records)))
	time.Sleep(time.Duration(s.latency.Load()))
	return s.Store.Apply(records)
}

func (s *copyingStore) Prefetch(keys []node.Cursor) bool {
	return !s.cold.Load() && s.Store.Prefetch(keys)
}

func (s *copyingStore) ReadAhead() readahead.Store {
	if !s.estimates.Load() {
		return nil
	}
	return s
}

func (s *copyingStore) Wanted() bool                       { return false }
func (s *copyingStore) Load([]node.Cursor, readahead.Part) {}

func (s *copyingStore) SizeBound(k node.Cursor) int {
	r, _, _ := s.Store.GetAt(k.Place, k.Key)
	return cmp.Or(int(s.estimate.Load()), max(2*len(r.Value), int(s.neighbor.Load())))
}

// held returns the number of copies to which the server still refers.
func (s *copyingStore) held() int {
	runtime.GC()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copies = slices.DeleteFunc(s.copies, func(p weak.Pointer[byte]) bool { return p.Value() == nil })
	return len(s.copies)
}

// bigValueRing is a programRing of three servers with copyingStores.
type bigValueRing struct {
	*programRing
	procs  []*process
	stores []*copyingStore
}

func inBigValueRing(t *testing.T, f func(r *bigValueRing)) {
	t.Helper()
	inCluster(t, 71, node.DefaultConfig(), func(c *cluster) {
		c.timed = true
		r := &bigValueRing{programRing: &programRing{cluster: c, sender: node.NewSender(1)}}
		for i := range 3 {
			s := &copyingStore{Store: contract.StoreOf(store.NewMemory())}
			p := c.restart(node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 1}, fmt.Sprintf("10.0.0.%d:7400", i+1), s)
			p.SetPlacement(ring.BySlot)
			p.SetRunner(runLists, nil)
			r.procs, r.stores = append(r.procs, p), append(r.stores, s)
		}
		c.assemble(r.procs)
		c.converge(time.Minute)
		f(r)
	})
}

// fill stores big values under n keys of one owner. The keys have a hash tag for each tagSize of them.
func (r *bigValueRing) fill(owner *process, n, tagSize int) (keys [][]byte) {
	value := bytes.Repeat([]byte("v"), bigValueBytes)
	for tag := 0; len(keys) < n; tag++ {
		for i := range tagSize {
			put := node.Op{Kind: node.OpPut, Key: fmt.Appendf(nil, "{%d}%d", tag, i), Value: value, Level: node.LevelAll}
			if _, err := owner.Serve(r.t.Context(), put); err != nil {
				break // another server owns the tag
			}
			keys = append(keys, put.Key)
		}
	}
	return keys
}

// However many short writes to large values arrive together, the owner holds only a budget's worth of the old values,
// and executes every write.
func TestReplacedValuesShareABudget(t *testing.T) {
	const keys = 2 * budgetValues
	each := func(op node.Op) func(*bigValueRing, [][]byte) []node.Op {
		return func(_ *bigValueRing, keys [][]byte) (ops []node.Op) {
			for _, op.Key = range keys {
				ops = append(ops, op)
			}
			return ops
		}
	}
	together := func(op node.Op) func(*bigValueRing, [][]byte) []node.Op {
		return func(r *bigValueRing, keys [][]byte) []node.Op {
			txn, err := node.Txn(each(op)(r, keys))
			if err != nil {
				r.t.Fatal(err)
			}
			return []node.Op{txn}
		}
	}
	idlePrograms := func(r *bigValueRing, keys [][]byte) (ops []node.Op) {
		for _, key := range keys {
			op := r.begin("sleep 1ms")
			op.Key = key
			ops = append(ops, op)
		}
		return ops
	}
	remove, touch := node.Op{Kind: node.OpDelete}, node.Op{Kind: node.OpTouch, TTL: time.Hour}
	extend := node.Op{Kind: node.OpAppend, Value: []byte("x")}
	for _, test := range []struct {
		name          string
		tagSize       int
		ops           func(r *bigValueRing, keys [][]byte) []node.Op
		mostHeld      int
		wantValueSize int
	}{
		{"deletes", 1, each(remove), budgetValues, 0},
		{"touches", 1, each(touch), budgetValues, bigValueBytes},
		{"appends in several tags", 4, each(extend), budgetValues, bigValueBytes + 1},
		{"programs", 1, idlePrograms, 2 * budgetValues, bigValueBytes}, // their slow confirmations become gathered reads
		{"a transaction that deletes", keys, together(remove), budgetValues, 0},
		{"a transaction that touches", keys, together(touch), keys, bigValueBytes}, // its journal needs them all
	} {
		t.Run(test.name, func(t *testing.T) {
			inBigValueRing(t, func(r *bigValueRing) {
				owner := r.procs[0]
				keys := r.fill(owner, keys, test.tagSize)
				for _, p := range r.procs[1:] {
					r.setFar(p.addr, 200*time.Millisecond)
				}
				ops := test.ops(r, keys)
				var pending sync.WaitGroup
				pending.Add(len(ops))
				owner.ServeAll(r.t.Context(), ops, func(answers []node.Answer) {
					for _, a := range answers {
						if a.Err != nil {
							r.t.Errorf("operation %d: %v", a.Index, a.Err)
						}
						pending.Done()
					}
				})
				time.Sleep(150 * time.Millisecond)
				if held := r.stores[0].held(); held > test.mostHeld {
					r.t.Errorf("the owner holds %d values, want at most %d", held, test.mostHeld)
				}
				pending.Wait()
				for _, key := range keys {
					if got, err := owner.Do(r.t.Context(), node.Op{Kind: node.OpGet, Key: key}); err != nil || len(got.Value) != test.wantValueSize {
						r.t.Errorf("%s has %d bytes, %v; want %d", key, len(got.Value), err, test.wantValueSize)
					}
				}
			})
		})
	}
}

// While writes wait for memory, a slow disk does not let further turns read any number of values at once.
func TestReadsOfTurnsWaitWhileMemoryIsScarce(t *testing.T) {
	inBigValueRing(t, func(r *bigValueRing) {
		const first, mostReading = budgetValues + 1, 4
		owner := r.procs[0]
		keys := r.fill(owner, 2*first, 1)
		for _, p := range r.procs[1:] {
			r.setFar(p.addr, 500*time.Millisecond)
		}
		var clients sync.WaitGroup
		for i, key := range keys {
			if i == first {
				time.Sleep(50 * time.Millisecond)
				r.stores[0].readLatency.Store(int64(300 * time.Millisecond))
			}
			clients.Go(func() {
				if _, err := owner.Serve(r.t.Context(), node.Op{Kind: node.OpDelete, Key: key}); err != nil {
					r.t.Errorf("%s: %v", key, err)
				}
			})
		}
		time.Sleep(250 * time.Millisecond)
		if held := r.stores[0].held(); held > budgetValues+mostReading {
			r.t.Errorf("the owner holds %d values, want at most %d", held, budgetValues+mostReading)
		}
		r.stores[0].readLatency.Store(0)
		clients.Wait()
	})
}

// The retries that reach a new owner hold no values while it asks the replicas about their earlier attempts.
func TestRecallsHoldNoValues(t *testing.T) {
	inBigValueRing(t, func(r *bigValueRing) {
		keys := r.fill(r.procs[0], 4, 1)
		r.kill(r.procs[0])
		owner, other := r.roles(string(keys[0]))
		r.setFar(other.addr, 200*time.Millisecond)
		var clients sync.WaitGroup
		for i, key := range keys {
			retry := node.Op{Kind: node.OpDelete, Key: key, Request: node.RequestID{byte(i + 1)}, Retry: true, Age: time.Millisecond}
			clients.Go(func() { _, _ = owner.Serve(r.t.Context(), retry) }) // the outcome does not matter here
		}
		time.Sleep(100 * time.Millisecond)
		if held := r.stores[slices.Index(r.procs, owner)].held(); held > 0 {
			r.t.Errorf("the owner holds %d values", held)
		}
		clients.Wait()
	})
}

// Programs get the values that their owner has dropped for lack of memory.
func TestDroppedValuesAreReadAgain(t *testing.T) {
	inBigValueRing(t, func(r *bigValueRing) {
		keys := r.fill(r.procs[0], 2*budgetValues, 1)
		var clients sync.WaitGroup
		for _, key := range keys {
			clients.Go(func() {
				op := r.begin(fmt.Sprintf("sleep 100ms;get %s", key))
				op.Key = key
				if got, err := r.procs[0].Do(r.t.Context(), op); err != nil || len(got.Value) != bigValueBytes {
					r.t.Errorf("%s: got %d bytes, %v", key, len(got.Value), err)
				}
			})
		}
		clients.Wait()
	})
}

// Writes continue beside a replica whose disk hangs. The owners do not keep their old values for it, neither they nor the
// replica pile up new ones, and the replica catches up afterward.
func TestSlowReplicaHoldsFewValues(t *testing.T) {
	const backlog = 2 * budgetValues
	for _, owners := range []int{1, 2} {
		t.Run(fmt.Sprint(owners, " owners"), func(t *testing.T) {
			inBigValueRing(t, func(r *bigValueRing) {
				var keys [][]byte
				for _, p := range r.procs[:owners] {
					keys = append(keys, r.fill(p, 1, 1)...)
				}
				r.stores[2].latency.Store(int64(time.Second))
				r.valueBytes.Store(0)
				for range backlog * 3 / 2 / owners {
					for i, key := range keys {
						r.do(r.procs[i], node.Op{Kind: node.OpAppend, Key: key, Value: []byte("x")})
					}
				}
				time.Sleep(10 * time.Millisecond)
				pending, whole := r.stores[2].pending.Load(), r.valueBytes.Load()/bigValueBytes
				if pending > int64(owners*backlog) {
					r.t.Errorf("%d records wait for the replica, want at most %d", pending, owners*backlog)
				}
				if restored := pending - whole; restored > backlog { // a real transport limits the whole records
					r.t.Errorf("the replica has restored %d values from deltas, want at most %d", restored, backlog)
				}
				if held := r.stores[0].held(); held > 0 {
					r.t.Errorf("the owner still holds %d old values", held)
				}
				r.stores[2].latency.Store(0)
				r.eventually(time.Minute, func() error {
					for i, key := range keys {
						want, _ := r.procs[i].store.Version(key)
						if got, _ := r.procs[2].store.Version(key); got != want {
							return fmt.Errorf("the replica has version %v of %s, want %v", got, key, want)
						}
					}
					return nil
				})
			})
		})
	}
}

// A program may change the TTL of a value that the owner has dropped, without getting the value first.
func TestProgramTouchesDroppedValue(t *testing.T) {
	inBigValueRing(t, func(r *bigValueRing) {
		owner := r.procs[0]
		keys := r.fill(owner, 2*budgetValues, 2*budgetValues)
		owner.SetRunner(func(_ node.Tag, programs [][]byte) (b node.Batch, err error) {
			for _, key := range programs {
				b.Replies = append(b.Replies, node.Reply{Wrote: true})
				b.Writes = append(b.Writes, node.Op{Kind: node.OpTouch, Key: key, TTL: time.Hour})
			}
			return b, nil
		}, nil)
		ops := make([]node.Op, len(keys))
		for i, key := range keys {
			ops[i] = node.Op{Kind: node.OpProgram, Key: key, Value: key}
			r.sender.Begin(&ops[i])
		}
		for _, a := range owner.DoBatch(r.t.Context(), ops) {
			if a.Err != nil {
				r.t.Error(a.Err)
			}
		}
		for _, key := range keys {
			if got, err := owner.Do(r.t.Context(), node.Op{Kind: node.OpGet, Key: key}); err != nil || len(got.Value) != bigValueBytes {
				r.t.Errorf("%s has %d bytes, %v; want %d", key, len(got.Value), err, bigValueBytes)
			}
		}
	})
}

// If the other replicas reject a transaction as full, the owner rolls it back, even the values that it has dropped.
func TestRollbackOfDroppedValues(t *testing.T) {
	inBigValueRing(t, func(r *bigValueRing) {
		owner := r.procs[0]
		keys := r.fill(owner, budgetValues+2, budgetValues+2)
		var puts []node.Op
		for _, key := range keys {
			puts = append(puts, node.Op{Kind: node.OpPut, Key: key, Value: []byte("new")})
		}
		txn, err := node.Txn(puts)
		if err != nil {
			r.t.Fatal(err)
		}
		r.stores[1].full.Store(true)
		r.stores[2].full.Store(true)
		if _, err := owner.Serve(r.t.Context(), txn); !errors.Is(err, node.ErrStoreFull) || errors.Is(err, node.ErrUnknown) {
			r.t.Errorf("got %v, want a definite ErrStoreFull", err)
		}
		for _, key := range keys {
			if got, err := owner.Serve(r.t.Context(), node.Op{Kind: node.OpGet, Key: key}); err != nil || len(got.Value) != bigValueBytes {
				r.t.Fatalf("%s has %d bytes, %v; want %d", key, len(got.Value), err, bigValueBytes)
			}
		}
	})
}

// smallServer has the limits of a server that cannot afford a big value.
type smallServer struct{ dataformat.SizeSwitch }

func (smallServer) Step() dataformat.Step { return 0 }

func (smallServer) Limits() dataformat.Limits {
	small := dataformat.Sizes{Key: 1024, Value: 1024}
	return dataformat.Limits{Format8: small, Format9: small, Affordable: small.Value}
}

// A value that exceeds the server's limit may change as long as it does not grow, even if the owner has dropped it.
func TestDroppedValuesMayShrink(t *testing.T) {
	inBigValueRing(t, func(r *bigValueRing) {
		var puts []node.Op
		for _, key := range r.fill(r.procs[0], budgetValues+1, budgetValues+1) {
			puts = append(puts, node.Op{Kind: node.OpPut, Key: key, Value: make([]byte, 2048)})
		}
		r.procs[0].Internal(contract.InModule{}).EnforceLimits(smallServer{})
		txn, err := node.Txn(puts)
		if err != nil {
			r.t.Fatal(err)
		}
		r.do(r.procs[0], txn)
	})
}

func (r *bigValueRing) delayWrites(latency time.Duration) {
	for _, s := range r.stores {
		s.latency.Store(int64(latency))
	}
}

// A write that waits for memory either starts early enough to succeed, or is refused before its deadline.
func TestWritesThatWaitForMemoryAreRefusedInTime(t *testing.T) {
	for name, test := range map[string]struct {
		timeout time.Duration
		served  bool
	}{
		"no room in time": {900 * time.Millisecond, false},
		"room too late":   {1500 * time.Millisecond, false},
		"room in time":    {4 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			inBigValueRing(t, func(r *bigValueRing) {
				owner := r.procs[0]
				keys := r.fill(owner, budgetValues+1, 1)
				r.delayWrites(time.Second)
				var clients sync.WaitGroup
				defer clients.Wait()
				for _, key := range keys[1:] {
					clients.Go(func() { r.do(owner, node.Op{Kind: node.OpDelete, Key: key}) })
				}
				time.Sleep(time.Millisecond)
				ctx, cancel := context.WithTimeout(r.t.Context(), test.timeout)
				defer cancel()
				err := owner.DoBatch(ctx, []node.Op{{Kind: node.OpDelete, Key: keys[0]}})[0].Err
				refused := errors.Is(err, contract.ErrNoTime) && !errors.Is(err, node.ErrUnknown)
				if test.served && err != nil || !test.served && !refused {
					r.t.Errorf("got %v", err)
				}
				clients.Wait()
				r.delayWrites(0)
				if got := r.do(owner, node.Op{Kind: node.OpGet, Key: keys[0]}); got.Found == test.served {
					r.t.Errorf("the key exists: %v", got.Found)
				}
			})
		})
	}
}

// While writes wait for memory, further writes of large values do not read them in vain, and small writes do not wait.
func TestSmallWriteBesideLargeOnes(t *testing.T) {
	inBigValueRing(t, func(r *bigValueRing) {
		owner, disk := r.procs[0], r.stores[0]
		keys := r.fill(owner, 3*budgetValues, 1)
		r.do(owner, node.Op{Kind: node.OpPut, Key: keys[0], Value: []byte("small")})
		disk.estimates.Store(true)
		disk.reads.Store(0)
		r.delayWrites(time.Second)
		var clients sync.WaitGroup
		for _, key := range keys[1:] {
			clients.Go(func() { r.do(owner, node.Op{Kind: node.OpDelete, Key: key}) })
			time.Sleep(time.Millisecond)
		}
		r.delayWrites(0)
		disk.readLatency.Store(int64(time.Second))
		time.Sleep(1500 * time.Millisecond) // until the waiting writes are reading their values
		began := time.Now()
		r.do(owner, node.Op{Kind: node.OpDelete, Key: keys[0]})
		if took := time.Since(began); took > 100*time.Millisecond { // a read of a big value has 500 ms left
			r.t.Errorf("the small write took %v", took)
		}
		clients.Wait()
		if got, want := int(disk.reads.Load()), len(keys); got > want { // only the first write that waits reads twice
			r.t.Errorf("got %d reads of big values, want at most %d", got, want)
		}
	})
}

// A turn that has waited for memory takes the later writes of its hash tag along.
func TestBusyTagDoesNotWaitForEachWrite(t *testing.T) {
	const writers, writes = 40, 200
	inBigValueRing(t, func(r *bigValueRing) {
		owner := r.procs[0]
		keys := r.fill(owner, writers+1, 1)
		tag := keys[writers][:len(keys[writers])-1]
		overwrite := func() {
			var ops []node.Op
			for i := range writes {
				ops = append(ops, node.Op{Kind: node.OpPut, Key: fmt.Appendf(nil, "%sx%d", tag, i), Value: make([]byte, 10<<10)})
			}
			ctx, cancel := context.WithTimeout(r.t.Context(), time.Second)
			defer cancel()
			answers := owner.DoBatch(ctx, ops)
			if i := slices.IndexFunc(answers, func(a node.Answer) bool { return a.Err != nil }); i >= 0 {
				r.t.Errorf("write %d: %v", i, answers[i].Err)
			}
		}
		overwrite()
		r.delayWrites(20 * time.Millisecond)
		var others sync.WaitGroup
		var stop atomic.Bool
		big := make([]byte, bigValueBytes)
		for _, key := range keys[:writers] {
			others.Go(func() {
				for !stop.Load() {
					owner.DoBatch(r.t.Context(), []node.Op{{Kind: node.OpPut, Key: key, Value: big}})
				}
			})
		}
		time.Sleep(50 * time.Millisecond)
		overwrite()
		stop.Store(true)
		others.Wait()
	})
}

func TestEarlierStallRefusesNoWrites(t *testing.T) {
	inBigValueRing(t, func(r *bigValueRing) {
		owner := r.procs[0]
		keys := r.fill(owner, 65, 1)
		r.delayWrites(1500 * time.Millisecond)
		r.do(owner, node.Op{Kind: node.OpDelete, Key: keys[0]})
		r.delayWrites(5 * time.Millisecond)
		time.Sleep(10 * time.Second)
		var all sync.WaitGroup
		for _, key := range keys[1:] {
			all.Go(func() {
				ctx, cancel := context.WithTimeout(r.t.Context(), time.Second)
				defer cancel()
				if err := owner.DoBatch(ctx, []node.Op{{Kind: node.OpDelete, Key: key}})[0].Err; err != nil {
					r.t.Error(err)
				}
			})
		}
		all.Wait()
	})
}

// Each single get has its own task, so a slow disk would let all of them load their values at once.
func TestGetsOfHugeValuesShareABudget(t *testing.T) {
	for server, role := range []string{"owner", "replica"} {
		t.Run(role, func(t *testing.T) {
			inBigValueRing(t, func(r *bigValueRing) {
				keys, store := r.fill(r.procs[0], 2*budgetValues, 1), r.stores[server]
				r.hearAll()
				store.estimates.Store(true)
				store.readLatency.Store(int64(50 * time.Millisecond))
				before := store.reads.Load()
				var gets sync.WaitGroup
				for _, key := range keys {
					gets.Go(func() {
						if got, err := r.procs[server].Do(r.t.Context(), node.Op{Kind: node.OpGet, Key: key}); len(got.Value) != bigValueBytes {
							r.t.Errorf("get %s: %d bytes (%v)", key, len(got.Value), err)
						}
					})
				}
				time.Sleep(25 * time.Millisecond)
				if loading := store.reads.Load() - before; loading == 0 || loading > budgetValues {
					r.t.Errorf("%d values are being loaded, want 1 to %d", loading, budgetValues)
				}
				gets.Wait()
			})
		})
	}
}

// A server starts a task for each batch that may wait for the disk. A small get in such a batch must not wait with the
// huge ones, and a get that is abandoned while it waits must not load its value.
func TestBatchedGetsOfHugeValuesShareABudget(t *testing.T) {
	const latency = 50 * time.Millisecond
	inBigValueRing(t, func(r *bigValueRing) {
		server, store := r.procs[1], r.stores[1]
		keys, small := r.fill(r.procs[0], 2*budgetValues, 1), []byte("small")
		r.do(server, node.Op{Kind: node.OpPut, Key: small, Value: small, Level: node.LevelAll})
		r.hearAll()
		store.estimates.Store(true)
		store.cold.Store(true)
		store.readLatency.Store(int64(latency))
		before := store.reads.Load()
		var gets sync.WaitGroup
		for _, key := range keys {
			gets.Go(func() {
				if a := server.DoBatch(r.t.Context(), getAll([][]byte{key}))[0]; len(a.Result.Value) != bigValueBytes {
					r.t.Errorf("get %s: %d bytes (%v)", key, len(a.Result.Value), a.Err)
				}
			})
		}
		time.Sleep(latency / 10)
		impatient, cancel := context.WithTimeout(r.t.Context(), latency/2)
		defer cancel()
		answers := make(chan error, 2)
		server.DoEach(impatient, getAll([][]byte{keys[0], small}), func(i int, got node.Result, err error) {
			if i == 0 && errors.Is(err, context.DeadlineExceeded) || i == 1 && bytes.Equal(got.Value, small) {
				answers <- nil
				return
			}
			answers <- fmt.Errorf("get %d of the mixed batch: %d bytes (%v)", i, len(got.Value), err)
		})
		if err := errors.Join(<-answers, <-answers); err != nil {
			r.t.Error(err)
		}
		if loading := store.reads.Load() - before; loading == 0 || loading > budgetValues {
			r.t.Errorf("%d values are being loaded, want 1 to %d", loading, budgetValues)
		}
		gets.Wait()
		time.Sleep(time.Second)
		if loads := store.reads.Load() - before; loads != int64(len(keys)) {
			r.t.Errorf("%d values were loaded, want %d", loads, len(keys))
		}
	})
}
