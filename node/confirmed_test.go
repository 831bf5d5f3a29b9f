package node_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// meddled is a network in which a test can intercept the Apply and Confirm RPCs.
type meddled struct {
	*wire
	apply     *atomic.Pointer[func() error] // runs before each Apply; if it returns an error, the message is not delivered
	confirmed *atomic.Pointer[func()]       // runs before each response to Confirm reaches the caller
}

func (m meddled) Apply(ctx context.Context, to node.Member, by node.Ballot, records []node.Record, replaces []node.Version) ([]node.Version, error) {
	if f := m.apply.Load(); f != nil {
		if err := (*f)(); err != nil {
			return nil, err
		}
	}
	return m.wire.Apply(ctx, to, by, records, replaces)
}

func (m meddled) Confirm(ctx context.Context, to node.Member, ranges []node.OwnedRange) ([]bool, error) {
	refused, err := m.wire.Confirm(ctx, to, ranges)
	if f := m.confirmed.Load(); f != nil {
		(*f)()
	}
	return refused, err
}

// meddle gives a meddled network to all servers that are started from now on.
func (c *cluster) meddle() meddled {
	m := meddled{apply: new(atomic.Pointer[func() error]), confirmed: new(atomic.Pointer[func()])}
	c.peers = func(w *wire) node.Peers { return meddled{w, m.apply, m.confirmed} }
	return m
}

// wantKept reads a key, and checks that a majority of the replicas has the returned record. Otherwise a later read
// could miss that record.
func (c *cluster) wantKept(members []*process, key string) {
	c.t.Helper()
	r, err := members[0].Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key)})
	if err != nil {
		c.t.Fatal(err)
	}
	have := 0
	for _, p := range members {
		if v, err := p.disk().Version([]byte(key)); err == nil && v == r.Version {
			have++
		}
	}
	if have <= len(members)/2 {
		c.t.Errorf("read %q, which only %d of %d members have", r.Value, have, len(members))
	}
}

// The result of a quorum read survives the loss of one server, although the owner's store shows a write before a
// majority has it.
func TestReadBesideAWrite(t *testing.T) {
	for _, test := range []struct {
		name  string
		level node.Level
		err   error         // the error of the write's RPCs; if set, only the owner gets the record
		after time.Duration // the delay of those RPCs
		wait  time.Duration // the time between the start of the write and the read
	}{
		{name: "under way", after: time.Second, wait: time.Millisecond},
		{name: "of unknown outcome", err: node.ErrUnreachable, wait: 10 * time.Millisecond},
		{name: "at level one, under way", level: node.LevelOne, after: time.Second, wait: time.Millisecond},
		{name: "at level one, over", level: node.LevelOne, err: node.ErrUnreachable, wait: 10 * time.Millisecond},
	} {
		t.Run(test.name, func(t *testing.T) {
			inCluster(t, 360, node.DefaultConfig(), func(c *cluster) {
				network := c.meddle()
				procs := c.bootstrap(3, 1)
				c.converge(time.Minute)
				owner := ownerOf(c, []byte("k"))
				c.put(owner, "k", "before")
				var sent atomic.Int32
				lose := func() error {
					if sent.Add(1) > 2 { // the read may repair what it finds
						return nil
					}
					time.Sleep(test.after)
					return test.err
				}
				network.apply.Store(&lose)
				over := make(chan struct{})
				owner.rt.Go(func() {
					defer close(over)
					op := put("k", "after", node.Always)
					op.Level = test.level
					_, _ = owner.Do(c.t.Context(), op) // the outcome does not matter
				})
				time.Sleep(test.wait)
				c.wantKept(procs, "k")
				<-over
			})
		})
	}
}

// interrupted is a store that runs a function instead of its next read.
type interrupted struct {
	*store.Memory
	reading atomic.Pointer[func(read func())]
}

func (s *interrupted) GetAt(at ring.ID, key []byte) (r node.Record, ok bool, err error) {
	read := func() { r, ok, err = s.Memory.GetAt(at, key) }
	if f := s.reading.Swap(nil); f != nil {
		(*f)(read)
	} else {
		read()
	}
	return r, ok, err
}

// broken is a store that stores records but reports a failure.
type broken struct {
	*store.Memory
	on atomic.Bool
}

func (s *broken) Apply(records []node.Record) ([]node.Version, error) {
	versions, err := s.Memory.Apply(records)
	if s.on.Load() {
		err = node.ErrStore
	}
	return versions, err
}

// The owner's store may have a record although the write has returned an error.
func TestReadAfterTheStoreFailed(t *testing.T) {
	inCluster(t, 365, node.DefaultConfig(), func(c *cluster) {
		s := &broken{Memory: store.NewMemory()}
		owner := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s)
		procs := []*process{owner, c.start(1), c.start(1)}
		c.assemble(procs)
		c.converge(time.Minute)
		key := c.ownKeys(owner, 1)[0]
		c.do(owner, increment(key, 1))
		s.on.Store(true)
		_, err := owner.Do(c.t.Context(), increment(key, 1))
		wantIs(c.t, "an increment that the store fails at", err, node.ErrStore)
		s.on.Store(false)
		c.wantKept(procs, key)
	})
}

// A read does not return a record from the owner's store that is about to be rolled back.
func TestReadOfWhatIsTakenBack(t *testing.T) {
	inCluster(t, 361, node.DefaultConfig(), func(c *cluster) {
		network := c.meddle()
		s := &interrupted{Memory: store.NewMemory()}
		owner := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s)
		c.assemble([]*process{owner, c.start(1), c.start(1)})
		c.converge(time.Minute)
		key := c.ownKeys(owner, 1)[0]
		c.put(owner, key, "before")
		full := func() error { return node.ErrStoreFull }
		network.apply.Store(&full)
		during := func(read func()) {
			refused := make(chan error, 1)
			owner.rt.Go(func() {
				_, err := owner.Do(c.t.Context(), put(key, "refused", node.Always))
				refused <- err
			})
			time.Sleep(delay / 2) // the local store has the record, and the other replicas have not responded
			read()
			wantIs(c.t, "a put that no other member has room for", <-refused, node.ErrStoreFull)
		}
		s.reading.Store(&during)
		c.wantValue(owner, key, "before")
	})
}

// A replica that confirmed an owner before a read began may have accepted a new owner since, and the new owner may have
// changed the key.
func TestConfirmedBeforeTheRead(t *testing.T) {
	inCluster(t, 362, node.DefaultConfig(), func(c *cluster) {
		network := c.meddle()
		procs := c.bootstrap(5, 1)
		c.converge(time.Minute)
		c.put(procs[0], "k", "before")
		owner := ownerOf(c, []byte("k"))
		slow := make(chan struct{})
		wait := func() { <-slow }
		network.confirmed.Store(&wait)
		get := func() (value chan string) {
			value = make(chan string, 1)
			owner.rt.Go(func() {
				r, err := owner.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("k")})
				value <- fmt.Sprint(string(r.Value), err)
			})
			time.Sleep(delay)
			return value
		}
		early := get()
		c.setFault(owner.addr, errSilent) // the owner does not notice that it is unreachable
		asker := procs[0]
		if asker == owner {
			asker = procs[1]
		}
		c.eventually(10*time.Second, func() error {
			_, err := asker.Do(c.t.Context(), put("k", "after", node.Always))
			return err
		})
		late := get()
		close(slow)
		if got := <-late; got == fmt.Sprint("before", nil) {
			c.t.Errorf("the owner that was replaced reads what was overwritten")
		}
		<-early
	})
}

// The reads of several clients share one round of confirmations. A client that is slow to take its response delays no
// other client.
func TestConfirmedReaderThatIsBusy(t *testing.T) {
	inCluster(t, 364, node.DefaultConfig(), func(c *cluster) {
		c.bootstrap(3, 1)
		c.converge(time.Minute)
		owner := ownerOf(c, []byte("k"))
		get := func(answer func()) {
			ops := []node.Op{{Kind: node.OpGet, Key: []byte("k")}}
			owner.rt.Go(func() { owner.ServeAll(c.t.Context(), ops, func([]node.Answer) { answer() }) })
			time.Sleep(delay / 10)
		}
		busy, done := make(chan struct{}), make(chan struct{})
		defer close(busy)
		get(func() {}) // the next ones wait until this one is answered
		get(func() { <-busy })
		get(func() { close(done) })
		select {
		case <-done:
		case <-time.After(time.Second):
			c.t.Error("a read waits for the client of another one")
		}
	})
}

// A server keeps serving the keys that the ring has assigned to a new server until the new server is elected. A repair
// of the server's remaining keys does not resolve an unknown outcome among the reassigned keys.
func TestDoubtBeyondTheArc(t *testing.T) {
	inCluster(t, 363, node.DefaultConfig(), func(c *cluster) {
		network := c.meddle()
		procs := c.bootstrap(3, 1)
		c.converge(time.Minute)
		c.peers = func(w *wire) node.Peers { return powerless{w} }
		newcomer := c.join(procs[0], 1)
		c.ideal(time.Minute)
		key := c.ownKeys(newcomer, 1)[0]
		c.put(procs[0], key, "before")
		lose := func() error { return node.ErrUnreachable }
		network.apply.Store(&lose)
		_, err := procs[0].Do(c.t.Context(), put(key, "after", node.Always))
		wantIs(c.t, "a put that no other member has heard of", err, node.ErrUnknown)
		network.apply.Store(nil)
		time.Sleep(10 * time.Second)
		c.wantKept(procs, key)
	})
}

// powerless is the network of a server that can win no election. The other servers reject its requests. If they did not
// respond, it would drop them from its successor list at each attempt, and the ring would not converge.
type powerless struct{ *wire }

func (p powerless) Grant(ctx context.Context, to node.Member, ballot node.Ballot, arcs []ring.Arc) (node.Granted, error) {
	if !ballot.IsZero() {
		return node.Granted{}, node.ErrNotReady
	}
	return p.wire.Grant(ctx, to, ballot, arcs)
}

// unsettling is a network in which no replica stores the result of an election.
type unsettling struct {
	*wire
	refuses *atomic.Bool
}

func (u unsettling) Settle(ctx context.Context, to node.Member, promises []node.Promise) error {
	if u.refuses.Load() {
		return node.ErrNotReady
	}
	return u.wire.Settle(ctx, to, promises)
}

// An elected owner serves nothing until a majority has stored its records, even though the replicas have promised its
// ballot. Otherwise the next owner could find different records.
func TestOwnedWhenFilled(t *testing.T) {
	inCluster(t, 411, node.DefaultConfig(), func(c *cluster) {
		var refuses atomic.Bool
		c.peers = func(w *wire) node.Peers { return unsettling{w, &refuses} }
		procs := c.bootstrap(3, 1)
		c.converge(30 * time.Second)
		c.put(procs[0], "k", "v")
		refuses.Store(true)
		c.kill(ownerOf(c, []byte("k")))
		time.Sleep(10 * time.Second)
		for _, p := range c.all() {
			if r, err := p.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("k")}); err == nil {
				c.t.Errorf("%s answers %q", p.addr, r.Value)
			}
		}
		refuses.Store(false)
		time.Sleep(time.Minute)
		for _, p := range c.all() {
			c.wantValue(p, "k", "v")
		}
	})
}
