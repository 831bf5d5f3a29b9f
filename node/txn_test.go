package node_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// inTaggedCluster is like inCluster, with a ring that places keys by their hash tags.
func inTaggedCluster(t *testing.T, seed uint64, n int, prepare func(c *cluster), f func(c *cluster, procs []*process)) {
	t.Helper()
	inCluster(t, seed, node.DefaultConfig(), func(c *cluster) {
		prepare(c)
		var procs []*process
		for range n {
			p := c.start(1)
			p.SetPlacement(ring.BySlot)
			procs = append(procs, p)
		}
		c.assemble(procs)
		f(c, procs)
	})
}

func (c *cluster) txn(p *process, parts ...node.Op) error {
	op, err := node.Txn(parts)
	if err != nil {
		return err
	}
	_, err = p.Do(c.t.Context(), op)
	return err
}

func putOp(key, value string) node.Op {
	return node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte(value)}
}

// A transaction changes all of its keys or none.
func TestTxn(t *testing.T) {
	inTaggedCluster(t, 1, 5, func(*cluster) {}, func(c *cluster, procs []*process) {
		one, two := procs[0], procs[1]
		if err := c.txn(one, putOp("{a}1", "x"), putOp("{a}2", "y")); err != nil {
			t.Fatal(err)
		}
		c.wantValue(two, "{a}1", "x")
		c.wantValue(two, "{a}2", "y")
		absent := putOp("{a}3", "z")
		absent.If = node.IfAbsent
		touch := node.Op{Kind: node.OpTouch, Key: []byte("{a}2"), TTL: time.Minute}
		if err := c.txn(two, node.Op{Kind: node.OpDelete, Key: []byte("{a}1")}, absent, touch); err != nil {
			t.Fatal(err)
		}
		if r, err := one.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("{a}1")}); err != nil || r.Found {
			t.Errorf("what was deleted: %+v, %v", r, err)
		}
		if r, err := one.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("{a}2")}); err != nil || string(r.Value) != "y" || r.Left < 58*time.Second {
			t.Errorf("what was touched: %+v, %v", r, err)
		}
		if err := c.txn(one, putOp("{a}1", "again"), absent); !errors.Is(err, node.ErrCondition) {
			t.Errorf("a condition that does not hold: got %v", err)
		}
		if r, err := two.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("{a}1")}); err != nil || r.Found {
			t.Errorf("half of it was done: %+v, %v", r, err)
		}
		for _, parts := range [][]node.Op{
			nil,
			{putOp("{a}1", "x"), putOp("{b}1", "x")},
			{putOp("a", "x"), putOp("b", "x")},
			{putOp("{a}1", "x"), putOp("{a}1", "y")},
			{putOp("{a}1", "x"), {Kind: node.OpIncrement, Key: []byte("{a}2")}},
			{putOp("{a}1", "x"), {Kind: node.OpTouch, Key: []byte("{a}2")}},
		} {
			if err := c.txn(one, parts...); !errors.Is(err, node.ErrInvalid) {
				t.Errorf("%v: got %v, want %v", parts, err, node.ErrInvalid)
			}
		}
		c.wantValue(two, "{a}3", "z")
		// A delete also clears the value's expiry time.
		r, err := one.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("{a}2")})
		if err != nil {
			t.Fatal(err)
		}
		gone := node.Op{Kind: node.OpDelete, Key: []byte("{a}2"), If: node.IfVersion, Version: r.Version}
		if err := c.txn(one, gone, putOp("{a}3", "y")); err != nil {
			t.Fatal(err)
		}
		if r, err := two.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("{a}2")}); err != nil || r.Found || r.Expires != 0 {
			t.Errorf("what was deleted: %+v, %v", r, err)
		}
	})
}

// A retried transaction gets its original outcome, even from the next owner.
func TestTxnRetry(t *testing.T) {
	inTaggedCluster(t, 1, 5, func(*cluster) {}, func(c *cluster, procs []*process) {
		absent := func(key string) node.Op {
			op := putOp(key, "x")
			op.If = node.IfAbsent
			return op
		}
		made, err := node.Txn([]node.Op{absent("{a}1"), absent("{a}2")})
		refused, err2 := node.Txn([]node.Op{absent("{a}1"), absent("{a}3")})
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		made.Request, refused.Request = node.RequestID{1}, node.RequestID{2}
		for range 2 {
			for _, p := range c.all()[:2] {
				if _, err := p.Do(c.t.Context(), made); err != nil {
					t.Errorf("%v: got %v, want it to be done", made.Retry, err)
				}
				if _, err := p.Do(c.t.Context(), refused); !errors.Is(err, node.ErrCondition) || errors.Is(err, node.ErrUnknown) {
					t.Errorf("%v: got %v, want %v", refused.Retry, err, node.ErrCondition)
				}
				made.Again(time.Second)
				refused.Again(time.Second)
			}
			for _, p := range procs {
				if p.Status().Nodes[0].View.Arc().Contains(ring.BySlot.Of([]byte("{a}1"))) {
					c.kill(p)
					break
				}
			}
			c.ideal(time.Minute)
		}
	})
}

// A ring that places keys by their SHA-256 hashes rejects transactions, because the keys of a tag have different
// owners.
func TestTxnInAnOldRing(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		if err := c.txn(c.bootstrap(3, 1)[0], putOp("{a}1", "x"), putOp("{a}2", "y")); !errors.Is(err, node.ErrApart) {
			t.Errorf("got %v, want %v", err, node.ErrApart)
		}
	})
}

// In data format 7, the size limit of a transaction includes the values that it only touches. A transaction that
// exceeds the limit changes nothing.
func TestTxnLarge(t *testing.T) {
	inTaggedCluster(t, 1, 3, func(c *cluster) { c.cfg.MaxValueBytes = 1000 }, func(c *cluster, procs []*process) {
		c.format.Store(7)
		var parts []node.Op
		for i := range 3 {
			key := fmt.Sprintf("{a}%d", i)
			c.put(procs[0], key, strings.Repeat("x", 900))
			parts = append(parts, node.Op{Kind: node.OpTouch, Key: []byte(key), TTL: time.Minute})
		}
		if err := c.txn(procs[1], parts...); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("2,700 bytes: got %v, want %v", err, node.ErrInvalid)
		}
		if err := c.txn(procs[1], parts[:2]...); err != nil {
			t.Errorf("1,800 bytes: %v", err)
		}
		r, err := procs[2].Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("{a}2")})
		if err != nil || r.Expires != 0 {
			t.Errorf("the last key: %+v, %v", r, err)
		}
	})
}

// The next owner completes an unfinished transaction before any client sees a part of it, even if one of its keys has
// expired.
func TestJournalLeftBehind(t *testing.T) {
	inTaggedCluster(t, 1, 5, func(*cluster) {}, func(c *cluster, procs []*process) {
		c.hearAll()
		brief := putOp("{a}1", "old")
		brief.TTL = 100 * time.Millisecond
		if _, err := procs[0].Do(c.t.Context(), brief); err != nil {
			t.Fatal(err)
		}
		c.put(procs[0], "{a}2", "old")
		time.Sleep(200 * time.Millisecond) // the key has expired, but the stores still have its value
		var parts []node.Op
		for _, key := range []string{"{a}1", "{a}2"} {
			r, err := procs[0].Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key)})
			if err != nil {
				t.Fatal(err)
			}
			change := putOp(key, "new")
			change.If, change.Version = node.IfVersion, r.Version
			parts = append(parts, change)
		}
		op, err := node.Txn(parts)
		if err != nil {
			t.Fatal(err)
		}
		now := node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 1}
		journal := node.Record{Key: op.Key, Value: append(make([]byte, 16), op.Value...), Version: now, Place: ring.BySlot.Of(op.Key)}
		for _, p := range procs {
			if v, err := p.disk().Version([]byte("{a}1")); err == nil && !v.IsZero() {
				if _, err := p.disk().Apply([]node.Record{journal}); err != nil {
					t.Fatal(err)
				}
			}
		}
		owns := func(p *process) bool { return p.Status().Nodes[0].View.Arc().Contains(ring.BySlot.Of([]byte("{a}2"))) }
		for _, owner := range []bool{false, true} { // servers other than the owner try a near read first
			for _, p := range procs {
				if owns(p) == owner {
					c.wantValue(p, "{a}2", "new")
					c.wantValue(p, "{a}1", "new")
				}
			}
		}
	})
}

// bank is a set of accounts with one hash tag. Clients transfer money between them through several servers, while
// servers crash and join.
type bank struct {
	c      *cluster
	moved  tally        // transfers
	added  tally        // visits
	open   atomic.Int64 // clients that are transferring money
	guests atomic.Int64 // clients that are visiting or watching
	left   atomic.Int64 // number of records until their sender is killed
}

// tally counts the requests of one kind.
type tally struct {
	sure   atomic.Int64 // requests that were acknowledged
	unsure atomic.Int64 // requests with an unknown outcome
}

// explains reports whether it is possible that exactly n of the requests have taken effect.
func (t *tally) explains(n int) bool {
	more := int64(n) - t.sure.Load()
	return more >= 0 && more <= t.unsure.Load()
}

func (t *tally) String() string {
	return fmt.Sprintf("%d (and maybe %d more)", t.sure.Load(), t.unsure.Load())
}

// The keys of a bank: the number of transfers, the accounts with money, and the number of visits.
const (
	transfers = 0
	accounts  = 4
	visits    = accounts + 1
)

func account(i int) []byte { return fmt.Appendf(nil, "{bank}%d", i) }

// piecemeal is a network that delivers the records of one message one at a time.
type piecemeal struct {
	*wire
	b *bank
}

func (n piecemeal) Apply(ctx context.Context, to node.Member, by node.Ballot, records []node.Record, replaces []node.Version) (versions []node.Version, err error) {
	if replaces != nil {
		return n.wire.Apply(ctx, to, by, records, replaces)
	}
	for i := range records {
		if n.b.left.Add(-1) == 0 {
			for _, p := range n.b.c.all() {
				if p.addr == n.from {
					go n.b.c.kill(p)
				}
			}
		}
		v, err := n.wire.Apply(ctx, to, by, records[i:i+1], nil)
		if err != nil {
			return nil, err
		}
		versions = append(versions, v...)
	}
	return versions, nil
}

func (n piecemeal) Exchange(ctx context.Context, to node.Member, parts []node.Part) []node.PartAnswer {
	if len(parts[0].Wants) > 0 {
		return n.wire.Exchange(ctx, to, parts)
	}
	answers := make([]node.PartAnswer, len(parts))
	for i, part := range parts {
		answers[i].Versions, answers[i].Err = n.Apply(ctx, to, part.By, part.Records, nil)
	}
	return answers
}

// read reads accounts in sequence.
func (b *bank) read(p *process, accounts ...int) (values []int, versions []node.Version, err error) {
	for _, i := range accounts {
		r, err := p.Do(b.c.t.Context(), node.Op{Kind: node.OpGet, Key: account(i)})
		if err != nil {
			return nil, nil, err
		}
		n, _ := strconv.Atoi(string(r.Value))
		values, versions = append(values, n), append(versions, r.Version)
	}
	return values, versions, nil
}

// do retries a request until its outcome is known, and counts it if it has taken effect. It reports false if the
// request has had no effect.
func (b *bank) do(rng *rand.Rand, op node.Op, count *tally) bool {
	binary.BigEndian.PutUint64(op.Request[:8], rng.Uint64())
	binary.BigEndian.PutUint64(op.Request[8:], rng.Uint64())
	began, maybe := time.Now(), false
	for {
		live := b.c.all()
		_, err := live[rng.IntN(len(live))].Do(b.c.t.Context(), op)
		maybe = maybe || errors.Is(err, node.ErrUnknown)
		switch {
		case err == nil:
			count.sure.Add(1)
			return true
		case errors.Is(err, node.ErrForgotten): // the server that has replaced the dead one remembers only the last few seconds of requests
			count.unsure.Add(1)
			return true
		case errors.Is(err, node.ErrCondition) && !errors.Is(err, node.ErrUnknown), !maybe:
			return false
		case time.Since(began) > 20*time.Second:
			b.c.t.Errorf("the outcome of a change is unknown after %v: %v", time.Since(began), err)
			return true
		}
		time.Sleep(20 * time.Millisecond)
		op.Again(time.Since(began))
	}
}

// move transfers money from one account to another.
func (b *bank) move(rng *rand.Rand, from, to int) {
	for {
		live := b.c.all()
		had, versions, err := b.read(live[rng.IntN(len(live))], transfers, from, to, visits)
		if err != nil {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		set := func(i, account, value int) node.Op {
			op := putOp("", strconv.Itoa(value))
			if op.Key, op.If, op.Version = []byte(fmt.Sprintf("{bank}%d", account)), node.IfVersion, versions[i]; versions[i].IsZero() {
				op.If = node.IfAbsent
			}
			return op
		}
		op, err := node.Txn([]node.Op{set(0, transfers, had[0]+1), set(1, from, had[1]-1), set(2, to, had[2]+1), set(3, visits, had[3]+1)})
		if err != nil {
			b.c.t.Error(err)
			return
		}
		if b.do(rng, op, &b.moved) {
			return
		}
	}
}

// work moves money 25 times.
func (b *bank) work(rng *rand.Rand) {
	defer b.open.Add(-1)
	for range 25 {
		from := 1 + rng.IntN(accounts)
		b.move(rng, from, 1+(from+rng.IntN(accounts-1))%accounts)
		time.Sleep(time.Duration(rng.IntN(10)) * time.Millisecond)
	}
}

// visit increments the number of visits while other clients transfer money.
func (b *bank) visit(rng *rand.Rand) {
	for b.open.Load() > 0 {
		b.do(rng, node.Op{Kind: node.OpIncrement, Key: account(visits), Add: 1}, &b.added)
		time.Sleep(time.Duration(rng.IntN(60)) * time.Millisecond)
	}
	b.guests.Add(-1)
}

// watch reads the accounts in sequence while other clients transfer money. If no transfer has happened in the meantime,
// their sum must be zero.
func (b *bank) watch(rng *rand.Rand) {
	for b.open.Load() > 0 {
		live := b.c.all()
		p := live[rng.IntN(len(live))]
		before, _, err := b.read(p, transfers)
		after, _, err2 := b.read(p, 1, 2, 3, 4, transfers)
		if err == nil && err2 == nil && after[4] == before[0] && after[0]+after[1]+after[2]+after[3] != 0 {
			b.c.t.Errorf("the accounts are %v while nothing was moved", after[:4])
		}
		time.Sleep(time.Duration(rng.IntN(10)) * time.Millisecond)
	}
	b.guests.Add(-1)
}

// A transfer is visible completely or not at all, and takes effect once, even if a server crashes in the middle of it.
func TestBank(t *testing.T) {
	for seed := range testtier.Pick[uint64](1, 6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			b := new(bank)
			inTaggedCluster(t, seed, 5, func(c *cluster) { c.peers = func(w *wire) node.Peers { return piecemeal{w, b} } }, func(c *cluster, _ []*process) {
				b.c = c
				rng := rand.New(rand.NewPCG(seed, 99))
				for range testtier.Pick(1, 5) {
					c.hearAll() // enables near reads
					b.left.Store(int64(1 + rng.IntN(200)))
					b.open.Store(4)
					b.guests.Store(6)
					for range 4 {
						go b.work(rand.New(rand.NewPCG(rng.Uint64(), 1)))
					}
					for range 3 {
						go b.visit(rand.New(rand.NewPCG(rng.Uint64(), 2)))
						go b.watch(rand.New(rand.NewPCG(rng.Uint64(), 3)))
					}
					for b.open.Load()+b.guests.Load() > 0 {
						time.Sleep(10 * time.Millisecond)
					}
					via := c.all()[0]
					p := c.start(1)
					p.SetPlacement(ring.BySlot)
					if err := p.Join(c.t.Context(), []string{via.addr}); err != nil {
						t.Fatal(err)
					}
					time.Sleep(10 * time.Minute) // until another server has replaced the dead one
					c.converge(time.Minute)
				}
				had, _, err := b.read(c.all()[0], transfers, 1, 2, 3, 4, visits)
				if err != nil {
					t.Fatal(err)
				}
				// A transfer counts as a visit, too.
				if had[1]+had[2]+had[3]+had[4] != 0 || !b.moved.explains(had[0]) || !b.added.explains(had[5]-had[0]) || b.moved.unsure.Load()+b.added.unsure.Load() > 20 {
					t.Errorf("accounts %v after %v transfers and %v visits", had, &b.moved, &b.added)
				}
			})
		})
	}
}
