package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

func getAll(keys [][]byte) []node.Op {
	ops := make([]node.Op, len(keys))
	for i, key := range keys {
		ops[i] = node.Op{Kind: node.OpGet, Key: key}
	}
	return ops
}

// A batch of reads takes one round trip and at most one call per peer, whatever the ring's size and replica count.
func TestNearReadsShareCalls(t *testing.T) {
	for _, tc := range []struct{ servers, replicas, calls int }{{2, 3, 1}, {3, 3, 1}, {5, 3, 4}, {5, 5, 2}, {9, 3, 8}} {
		cfg := quiet()
		cfg.Replicas = tc.replicas
		inCluster(t, 11, cfg, func(c *cluster) {
			c.bootstrap(tc.servers, 2)
			keys := c.putMany(60)
			time.Sleep(10 * time.Second)
			c.hearAll()
			for _, p := range c.all() {
				began, before := time.Now(), c.callsMade()
				for i, a := range p.DoBatch(c.t.Context(), getAll(keys)) {
					if a.Err != nil || string(a.Result.Value) != "value of "+string(keys[i]) {
						c.t.Fatalf("%+v: get %q: %q, %v", tc, keys[i], a.Result.Value, a.Err)
					}
				}
				if took, calls := time.Since(began), c.callsMade()-before; took != delay || calls > tc.calls {
					c.t.Errorf("%+v: the batch took %v and %d calls, want %v", tc, took, calls, delay)
				}
			}
		})
	}
}

// One silent replica delays a batch only until the other replicas have been asked.
func TestNearBatchWithASilentReplica(t *testing.T) {
	cfg := quiet()
	inCluster(t, 12, cfg, func(c *cluster) {
		procs := c.bootstrap(5, 2)
		keys := c.putMany(60)
		time.Sleep(10 * time.Second)
		c.hearAll()
		for _, silent := range procs[1:] {
			for _, p := range procs[1:] {
				procs[0].HearRoundTrip(p.addr, delay, 0)
			}
			c.setFault(silent.addr, errSilent)
			began := time.Now()
			for i, a := range procs[0].DoBatch(c.t.Context(), getAll(keys)) {
				if a.Err != nil || string(a.Result.Value) != "value of "+string(keys[i]) || !a.Result.Owner.IsZero() {
					c.t.Fatalf("get %q without %s: %+v", keys[i], silent.addr, a)
				}
			}
			if took := time.Since(began); took > cfg.RingTimeout+delay {
				c.t.Errorf("the batch took %v without %s", took, silent.addr)
			}
			c.setFault(silent.addr, nil)
			time.Sleep(cfg.SuspectTime + cfg.ReplicaTimeout)
		}
	})
}

// If a server is not a replica, the owners read the values for which neither a response nor its limit on large reads has
// room.
func TestNearBatchOfLargeValues(t *testing.T) {
	inCluster(t, 13, quiet(), func(c *cluster) {
		procs := c.bootstrap(5, 1)
		value := bytes.Repeat([]byte("x"), 1<<20-1)
		var keys [][]byte
		for i := range 40 {
			keys = append(keys, fmt.Append(nil, "key", i))
			c.do(procs[0], node.Op{Kind: node.OpPut, Key: keys[i], Value: append(value, byte(i))})
		}
		time.Sleep(10 * time.Second)
		c.hearAll()
		for range 2 { // the second batch would hang if the first had not released its memory
			near := 0
			for i, a := range procs[0].DoBatch(c.t.Context(), getAll(keys)) {
				if v := a.Result.Value; a.Err != nil || len(v) != 1<<20 || v[len(value)] != byte(i) {
					c.t.Fatalf("get %q: %d bytes, %v", keys[i], len(v), a.Err)
				}
				if a.Result.Owner.IsZero() {
					near++
				}
			}
			if near == 0 || near > 16 {
				c.t.Errorf("near reads returned %d MiB, want 1 to 16", near)
			}
		}
	})
}

// The gets of a batch wait for that memory at a replica. While some are waiting, further values are not read in vain, and
// small ones do not wait.
func TestLargeBatchesWaitAtAReplica(t *testing.T) {
	inBigValueRing(t, func(r *bigValueRing) {
		const fitting = 32 // values in 16 MiB
		keys, replica, store := r.fill(r.procs[0], 3*fitting, 1), r.procs[1], r.stores[1]
		r.do(replica, node.Op{Kind: node.OpPut, Key: []byte("small"), Value: []byte("v"), Level: node.LevelAll})
		time.Sleep(10 * time.Second)
		r.hearAll()
		store.estimates.Store(true)
		replica.DoBatch(r.t.Context(), getAll(keys)) // large values are what makes a server trust estimates
		var batches sync.WaitGroup
		start := func(ctx context.Context, ops []node.Op) []node.Answer {
			answers := make([]node.Answer, len(ops))
			batches.Add(len(ops))
			replica.DoEach(ctx, ops, func(i int, result node.Result, err error) {
				answers[i] = node.Answer{Result: result, Err: err}
				batches.Done()
			})
			time.Sleep(delay / 16)
			return answers
		}
		for range 2 { // the second round would read other values twice if the first had kept memory
			before := store.reads.Load()
			first, second := start(r.t.Context(), getAll(keys[:fitting+8])), start(r.t.Context(), getAll(keys))
			budgeted := getAll(keys)
			for i := range budgeted {
				budgeted[i].Budget = 2 * bigValueBytes / uint32(len(keys)) // just too little for two values
			}
			limited := start(r.t.Context(), budgeted)
			impatient, cancel := context.WithCancel(r.t.Context())
			abandoned := start(impatient, getAll(keys[:30]))
			cancel()
			last := start(r.t.Context(), getAll(keys[:4])) // an estimate is no reason to wait behind so many
			began := time.Now()
			if a := replica.DoBatch(r.t.Context(), getAll([][]byte{[]byte("small")}))[0]; a.Err != nil || time.Since(began) > delay {
				r.t.Errorf("a small get took %v (%v), want one round trip", time.Since(began), a.Err)
			}
			batches.Wait()

			served := slices.Concat(first, second, limited[:2], last)
			for _, a := range served {
				if a.Err != nil || len(a.Result.Value) != bigValueBytes || !a.Result.Owner.IsZero() {
					r.t.Fatalf("got %d bytes from the owner %v (%v), want a near read", len(a.Result.Value), a.Result.Owner, a.Err)
				}
			}
			for _, a := range abandoned {
				if !errors.Is(a.Err, context.Canceled) {
					r.t.Fatalf("an abandoned get has ended with %v", a.Err)
				}
			}
			for _, a := range limited[2:] {
				if !errors.Is(a.Err, node.ErrCondition) {
					r.t.Fatalf("a get beyond its batch's budget has ended with %v", a.Err)
				}
			}
			if twice := int(store.reads.Load()-before) - len(served); twice != 8+2+len(last) {
				r.t.Errorf("%d values were read twice, want only the first 8 that waited, 2 with budgets and the last 4", twice)
			}
			time.Sleep(time.Second)
		}
	})
}

// A store estimates a key's size from its largest neighbor. Only few small values may wait for that reason.
func TestWrongEstimatesDoNotFillTheQueue(t *testing.T) {
	inBigValueRing(t, func(r *bigValueRing) {
		keys, replica, store := r.fill(r.procs[0], 33, 1), r.procs[1], r.stores[1]
		time.Sleep(10 * time.Second)
		r.hearAll()
		store.estimates.Store(true)
		store.neighbor.Store(2 * bigValueBytes)
		var absent [][]byte
		for i := range 1000 {
			absent = append(absent, fmt.Append(nil, "absent", i))
		}
		var large sync.WaitGroup
		defer large.Wait()
		large.Go(func() { replica.DoBatch(r.t.Context(), getAll(keys)) }) // the last one waits
		time.Sleep(delay / 4)
		began := time.Now()
		for _, a := range replica.DoBatch(r.t.Context(), getAll(absent)) {
			if a.Err != nil {
				r.t.Fatal(a.Err)
			}
		}
		// The large values have earned 33 MiB, which take three round trips after their own.
		if took := time.Since(began); took > 4*delay {
			r.t.Errorf("small gets took %v, want at most four round trips of %v", took, delay)
		}
	})
}

// Reading a huge value only to drop it takes as long as serving it. Estimates above 1 MiB therefore count even in a
// long queue. Whether they are right or too high, as many reads must share a round trip as without them.
func TestHugeValuesAreRarelyReadInVain(t *testing.T) {
	const limit, gets = 16 << 20, 64
	for _, c := range []struct{ size, estimate int }{{4 << 20, 8 << 20}, {3 << 20, 4 << 20}, {2 << 20, 8 << 20}} {
		inBigValueRing(t, func(r *bigValueRing) {
			key, replica, store := r.fill(r.procs[0], 1, 1)[0], r.procs[1], r.stores[1]
			for _, s := range r.stores { // directly, because the value exceeds the default limit
				record, _, _ := s.Store.GetAt(ring.BySlot.Of(key), key)
				record.Value, record.Version.Time = make([]byte, c.size), record.Version.Time+1
				if _, err := s.Apply([]node.Record{record}); err != nil {
					r.t.Fatal(err)
				}
			}
			time.Sleep(10 * time.Second)
			r.hearAll()
			store.estimates.Store(true)
			store.cold.Store(true)
			store.estimate.Store(int64(c.estimate))
			before, began := store.reads.Load(), time.Now()
			for _, a := range replica.DoBatch(r.t.Context(), getAll(slices.Repeat([][]byte{key}, gets))) {
				if a.Err != nil || len(a.Result.Value) != c.size || !a.Result.Owner.IsZero() {
					r.t.Fatalf("%v: got %d bytes from the owner %v (%v), want a near read", c, len(a.Result.Value), a.Result.Owner, a.Err)
				}
			}
			if reads := store.reads.Load() - before; reads > gets+gets/8 {
				r.t.Errorf("%v: %d gets have read %d values", c, gets, reads)
			}
			if took, want := time.Since(began), time.Duration(gets/(limit/c.size)+1)*delay; took > want {
				r.t.Errorf("%v: the gets took %v, want at most %v", c, took, want)
			}
		})
	}
}

// Single gets wait for that memory at a replica, because their values would block the stream to the owner.
func TestLargeNearReadsAreNotForwarded(t *testing.T) {
	inCluster(t, 13, quiet(), func(c *cluster) {
		c.bootstrap(3, 1)
		get := node.Op{Kind: node.OpGet, Key: []byte("k")}
		c.do(c.owner("k"), node.Op{Kind: node.OpPut, Key: get.Key, Value: make([]byte, 1<<20)})
		time.Sleep(10 * time.Second)
		c.hearAll()
		replica := c.group("k")[1]
		for range 2 { // the second round would be slower if the abandoned reads had kept their memory
			var reads sync.WaitGroup
			began := time.Now()
			for range 40 {
				reads.Go(func() {
					if r, err := replica.Do(c.t.Context(), get); err != nil || len(r.Value) != 1<<20 || !r.Owner.IsZero() {
						c.t.Errorf("got %d bytes from the owner %v (%v), want a near read", len(r.Value), r.Owner, err)
					}
				})
			}
			time.Sleep(delay / 4)
			impatient, cancel := context.WithTimeout(c.t.Context(), delay/4)
			for range 20 {
				reads.Go(func() {
					if _, err := replica.Do(impatient, get); err == nil {
						c.t.Error("a get has succeeded in less than a round trip")
					}
				})
			}
			reads.Wait()
			cancel()
			if took := time.Since(began); took != 3*delay {
				c.t.Errorf("40 MiB took %v, want three round trips of at most 16 MiB", took)
			}
		}
	})
}

// Each case gives the replicas of a key a state in which a quorum does not vouch for the reader's record.
func TestNearReadNeedsAQuorumOfVotes(t *testing.T) {
	key := []byte("k")
	grant := func(c *cluster, p *process, ballot node.Ballot) {
		if _, err := p.Grant(c.t.Context(), node.Member{}, ballot, []ring.Arc{ring.FullArc()}); err != nil {
			c.t.Fatal(err)
		}
	}
	// elect records a finished election at one replica.
	elect := func(c *cluster, p *process, ballot node.Ballot, group []node.Member) {
		grant(c, p, ballot)
		d := node.Promise{Arc: ring.FullArc(), Settled: ballot, Filled: ballot, Group: group}
		if err := p.Settle(c.t.Context(), node.Member{}, []node.Promise{d}); err != nil {
			c.t.Fatal(err)
		}
	}
	members := func(c *cluster, procs []*process) (group []node.Member) {
		for _, p := range procs {
			m, _ := c.holdings(p, ring.FullArc())
			group = append(group, m)
		}
		return group
	}
	overwrite := func(c *cluster, procs ...*process) {
		for _, p := range procs {
			newer := node.Record{Key: key, Value: []byte("new"), Version: node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 7}}
			if _, err := p.disk().Apply([]node.Record{newer}); err != nil {
				c.t.Fatal(err)
			}
		}
	}
	for name, prepare := range map[string]func(c *cluster, group []*process) (reader *process){
		"control": func(_ *cluster, group []*process) *process { return group[0] },
		"the others have a newer version": func(c *cluster, group []*process) *process {
			overwrite(c, group[1:]...)
			return group[0]
		},
		"only one replica responds": func(c *cluster, group []*process) *process {
			c.setFault(group[1].addr, errSilent)
			c.setFault(group[2].addr, errSilent)
			return c.stranger("k")
		},
		"the others have a newer ballot": func(c *cluster, group []*process) *process {
			ballot := later(1)
			for _, p := range group[1:] {
				elect(c, p, ballot, members(c, group))
			}
			return group[0]
		},
		"the others have promised a newer ballot": func(c *cluster, group []*process) *process {
			grant(c, group[1], later(1))
			grant(c, group[2], later(1))
			return group[0]
		},
		"the reader has promised a newer ballot": func(c *cluster, group []*process) *process {
			grant(c, group[0], later(1))
			return group[0]
		},
		"the record has expired by the others' clocks": func(_ *cluster, group []*process) *process {
			group[1].ahead.Store(int64(2 * time.Minute))
			group[2].ahead.Store(int64(2 * time.Minute))
			return group[0]
		},
		"the reader is listed under another address": func(c *cluster, group []*process) *process {
			listed := members(c, group)
			listed[0].Addr = "alias:7400"
			c.mu.Lock()
			c.procs[listed[0].Addr] = group[0]
			c.mu.Unlock()
			elect(c, group[0], later(1), listed)
			c.setFault(group[1].addr, errSilent)
			c.setFault(group[2].addr, errSilent)
			return group[0]
		},
	} {
		inCluster(t, 14, quiet(), func(c *cluster) {
			procs := c.bootstrap(4, 1)
			c.do(procs[0], node.Op{Kind: node.OpPut, Key: key, Value: []byte("old"), TTL: time.Minute})
			time.Sleep(10 * time.Second)
			c.hearAll()
			group := c.group("k")
			slices.Reverse(group) // the reader is not the owner
			a := prepare(c, group).DoBatch(c.t.Context(), getAll([][]byte{key}))[0]
			if near := a.Err == nil && a.Result.Owner.IsZero(); near != (name == "control") {
				c.t.Errorf("%s: near read: %v, result %+v", name, near, a)
			}
		})
	}
}

// A key's only replica leaves the read to the owner, and must not keep its value counted against the limit.
func TestLargeReadsOnASingleServer(t *testing.T) {
	inCluster(t, 15, quiet(), func(c *cluster) {
		p := c.bootstrap(1, 1)[0]
		key, value := []byte("k"), make([]byte, 1<<20)
		c.do(p, node.Op{Kind: node.OpPut, Key: key, Value: value})
		time.Sleep(10 * time.Second)
		for i := range 20 { // more than the limit in total
			ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
			a := p.DoBatch(ctx, getAll([][]byte{key}))[0]
			cancel()
			if a.Err != nil || len(a.Result.Value) != len(value) {
				c.t.Fatalf("get %d: %d bytes, %v", i, len(a.Result.Value), a.Err)
			}
		}
	})
}
