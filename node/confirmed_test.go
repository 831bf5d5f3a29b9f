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

// meddled is a network in which a test has a say about messages with records, and about confirmations.
type meddled struct {
	*wire
	apply     *atomic.Pointer[func() error] // runs before each message with records, which an error keeps from its member
	confirmed *atomic.Pointer[func()]       // runs before each confirmation reaches who has asked for it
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

// meddle gives the processes that are started from now on such a network.
func (c *cluster) meddle() meddled {
	m := meddled{apply: new(atomic.Pointer[func() error]), confirmed: new(atomic.Pointer[func()])}
	c.peers = func(w *wire) node.Peers { return meddled{w, m.apply, m.confirmed} }
	return m
}

// wantKept reads a key. Most of the members that keep it must have what the read returns, or a later one could miss it.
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

// What a read by quorum returns is not lost with one process, though the owner's own store shows a write before most
// members have it.
func TestReadBesideAWrite(t *testing.T) {
	for _, test := range []struct {
		name  string
		level node.Level
		err   error         // that the messages of the write end with, all members but the owner get none
		after time.Duration // that
		wait  time.Duration // before the read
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
					_, _ = owner.Do(c.t.Context(), op) // whatever becomes of it
				})
				time.Sleep(test.wait)
				c.wantKept(procs, "k")
				<-over
			})
		})
	}
}

// interrupted is a store that runs a function, once, in the place of a read.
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

// broken is a store that stores what it says it could not.
type broken struct {
	*store.Memory
	on atomic.Bool
}

func (s *broken) Replace(records []node.Record, stored []node.Version) ([]bool, error) {
	done, err := s.Memory.Replace(records, stored)
	if s.on.Load() {
		err = node.ErrStore
	}
	return done, err
}

// The owner's store may have a record though it has failed to say so.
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

// A read that finds a record in the owner's store which is about to be taken back does not return it.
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
			time.Sleep(delay / 2) // the local store has it, and the others have not answered
			read()
			wantIs(c.t, "a put that no other member has room for", <-refused, node.ErrStoreFull)
		}
		s.reading.Store(&during)
		c.wantValue(owner, key, "before")
	})
}

// A member that accepted an owner before a read began may have accepted another one since, and that one may have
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
		c.setFault(owner.addr, errSilent) // and it does not notice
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

// The reads of several clients wait for one question to the members. A client that does not take its answer holds up no
// other one.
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

// A process goes on with keys that the ring has given to a newcomer until that one is elected. Repair of what the ring
// has left to the process settles nothing there.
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

// powerless is the network of a process that nobody elects. The others refuse: if they did not answer, it would drop
// them from its successor list at each attempt, and the ring would not come to rest.
type powerless struct{ *wire }

func (p powerless) Grant(ctx context.Context, to node.Member, ballot node.Ballot, arcs []ring.Arc) (node.Granted, error) {
	if !ballot.IsZero() {
		return node.Granted{}, node.ErrNotReady
	}
	return p.wire.Grant(ctx, to, ballot, arcs)
}

// unsettling is a network in which nobody takes the records of a new owner.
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

// Who was elected serves nothing before most members have his records, though they accept him: another owner might find
// others.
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
