package node_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// notes simulates the clock's high-water mark on a disk.
type notes struct {
	mu    sync.Mutex
	upTo  time.Time
	count int
	err   error
	takes time.Duration
}

func (n *notes) note(upTo time.Time) error {
	n.mu.Lock()
	takes := n.takes
	n.mu.Unlock()
	time.Sleep(takes)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.err == nil && upTo.After(n.upTo) {
		n.upTo, n.count = upTo, n.count+1
	}
	return n.err
}

func (n *notes) now() (upTo time.Time, count int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.upTo, n.count
}

// alone starts a server that forms a ring by itself, with the given store and saved clock mark.
func (c *cluster) alone(st node.Store, n *notes) *process {
	c.t.Helper()
	p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.0.1:7400", st)
	p.RecallClock(n.upTo, n.note)
	if err := p.Create(); err != nil {
		c.t.Fatal(err)
	}
	return p
}

// writeAlone puts a key at consistency level one.
func (c *cluster) writeAlone(p *process, key string) (node.Version, error) {
	r, err := p.Serve(c.t.Context(), node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte("value"), Level: node.LevelOne})
	return r.Version, err
}

// Whatever the wall clock shows after a restart, every new version is newer than all earlier ones. That holds even if
// no stored record has the earlier version.
func TestRecallClock(t *testing.T) {
	for _, back := range []time.Duration{0, 300 * time.Millisecond, 10 * time.Second, time.Hour} {
		t.Run(fmt.Sprint(back), func(t *testing.T) {
			inCluster(t, 131, node.DefaultConfig(), func(c *cluster) {
				st, disk := store.NewMemory(), new(notes)
				p := c.alone(st, disk)
				brief := expiring("another key", "value", time.Millisecond)
				brief.Level = node.LevelOne
				last := c.do(p, brief).Version
				time.Sleep(back + 1100*time.Millisecond)
				for i := range 50 {
					v, err := c.writeAlone(p, fmt.Sprint("key ", i))
					if upTo, _ := disk.now(); err != nil || !v.Newer(last) || upTo.UnixMilli() <= v.Millis() {
						t.Fatalf("version %v after %v, %v, and %v is noted", v, last, err, upTo)
					}
					last = v
				}
				c.kill(p)
				p = c.alone(st, disk)
				p.ahead.Store(int64(-back))
				began := time.Now()
				v, err := c.writeAlone(p, "another key") // this key has expired by every clock
				if back > 2*time.Second {
					if !errors.Is(err, node.ErrClockSkew) || errors.Is(err, node.ErrUnknown) || !errors.Is(p.Status().ClockError, node.ErrClockSkew) {
						t.Errorf("got %v, status says %v, want that nothing was applied because the clock was set back", err, p.Status().ClockError)
					}
					time.Sleep(back)
					v, err = c.writeAlone(p, "another key")
				}
				if err != nil || !v.Newer(last) || p.Status().ClockError != nil {
					t.Errorf("got %v, %v after %v; status says %v", v, err, last, p.Status().ClockError)
				}
				if ahead := v.Millis() - time.Now().Add(-back).UnixMilli(); ahead > 450 { // peers reject a version that is 500 ms ahead
					t.Errorf("the version lies %d ms ahead of the clock", ahead)
				}
				// The saved bound is up to 1 s ahead. Clock.CatchUp sleeps until it is 450 ms ahead, which takes at most 551 ms.
				if took := time.Since(began); back <= 2*time.Second && took > back+600*time.Millisecond {
					t.Errorf("the first write took %v", took)
				}
			})
		})
	}
}

// After a clean shutdown, a server assigns its first version without waiting, and that version is newer than all
// earlier ones.
func TestEndClock(t *testing.T) {
	inCluster(t, 136, node.DefaultConfig(), func(c *cluster) {
		st, disk := store.NewMemory(), new(notes)
		p := c.alone(st, disk)
		for range 3 {
			var last node.Version
			for i := range 50 {
				var err error
				if last, err = c.writeAlone(p, fmt.Sprint("key ", i)); err != nil {
					t.Fatal(err)
				}
			}
			c.kill(p)
			disk.upTo = p.GaveUpTo()
			p = c.alone(st, disk)
			began := time.Now()
			if v, err := c.writeAlone(p, "another key"); err != nil || !v.Newer(last) {
				t.Errorf("got %v, %v after %v", v, err, last)
			}
			if took := time.Since(began); took > 5*time.Millisecond {
				t.Errorf("the first write took %v", took)
			}
		}
	})
}

// The clock's mark is saved twice a second while the server assigns versions, and never while it is idle.
func TestClockIsNotedSeldom(t *testing.T) {
	inCluster(t, 132, node.DefaultConfig(), func(c *cluster) {
		disk := new(notes)
		p := c.alone(store.NewMemory(), disk)
		const seconds = 10
		for range 100 * seconds {
			if _, err := c.writeAlone(p, "key"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		if _, n := disk.now(); n < seconds || n > 2*seconds+2 {
			t.Errorf("noted %d times in %d seconds", n, seconds)
		}
		_, before := disk.now()
		time.Sleep(time.Hour)
		if _, n := disk.now(); n != before {
			t.Errorf("noted %d times while nothing was written", n-before)
		}
	})
}

// Assigning a version can take as long as a disk write. A duplicate request that arrives in that time gets the same
// version.
func TestRequestTwiceWhileTheClockIsNoted(t *testing.T) {
	inCluster(t, 134, node.DefaultConfig(), func(c *cluster) {
		p := c.alone(store.NewMemory(), &notes{takes: 50 * time.Millisecond})
		for i, op := range []node.Op{
			{Kind: node.OpPut, Key: []byte("plain"), Value: []byte("value")},
			{Kind: node.OpDelete, Key: []byte("plain")},
			{Kind: node.OpIncrement, Key: []byte("number"), Add: 1},
			{Kind: node.OpPut, Key: []byte("number"), Value: []byte("1")}, // has a History
			{Kind: node.OpPut, Key: []byte("new"), Value: []byte("value"), If: node.IfAbsent},
		} {
			for _, apart := range []time.Duration{0, 10 * time.Millisecond, 70 * time.Millisecond} {
				time.Sleep(5 * time.Second) // the saved mark no longer covers the next version
				op.Level, op.Request = node.LevelOne, node.RequestID{byte(i + 1), byte(apart / time.Millisecond)}
				if op.If == node.IfAbsent {
					op.Key = fmt.Append(nil, "new after ", apart)
				}
				var results [2]node.Result
				var errs [2]error
				var calls sync.WaitGroup
				for j := range results {
					calls.Go(func() {
						time.Sleep(time.Duration(j) * apart)
						results[j], errs[j] = p.Serve(c.t.Context(), op)
					})
				}
				calls.Wait()
				if err := errors.Join(errs[:]...); err != nil || results[0].Version != results[1].Version || results[0].Number != results[1].Number {
					c.t.Errorf("%v of %q, twice %v apart: got %+v and %+v, %v; want the same", op.Kind, op.Key, apart, results[0], results[1], err)
				}
			}
		}
	})
}

// A write waits for the clock's mark to be saved while other writes get later versions. That write must not conclude
// that the clock was set back.
func TestClockWaitsForSlowDisk(t *testing.T) {
	inCluster(t, 135, node.DefaultConfig(), func(c *cluster) {
		disk := &notes{takes: 2 * time.Second}
		p := c.alone(store.NewMemory(), disk)
		var slow sync.WaitGroup
		slow.Go(func() {
			if _, err := c.writeAlone(p, "slow"); err != nil {
				c.t.Error(err)
			}
		})
		time.Sleep(time.Second)
		disk.mu.Lock()
		disk.takes = 0
		disk.mu.Unlock()
		if _, err := c.writeAlone(p, "quick"); err != nil {
			c.t.Error(err)
		}
		slow.Wait()
	})
}

// No version is assigned unless the saved mark covers it.
func TestClockThatCannotBeNoted(t *testing.T) {
	inCluster(t, 133, node.DefaultConfig(), func(c *cluster) {
		broken := errors.New("no pen")
		disk := &notes{err: broken}
		p := c.alone(store.NewMemory(), disk)
		if _, err := c.writeAlone(p, "key"); !errors.Is(err, broken) || errors.Is(err, node.ErrUnknown) {
			t.Errorf("got %v, want that nothing was applied", err)
		}
		if v, err := p.disk().Version([]byte("key")); err != nil || !v.IsZero() {
			t.Errorf("stored version %v, %v", v, err)
		}
		disk.mu.Lock()
		disk.err = nil
		disk.mu.Unlock()
		if _, err := c.writeAlone(p, "key"); err != nil {
			t.Error(err)
		}
	})
}

// A server constantly receives versions from a peer whose clock is almost as far ahead as is tolerated. The server
// still assigns its own versions, and hardly has to wait.
func TestWritesBesideAFastClock(t *testing.T) {
	inCluster(t, 137, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 1)
		c.converge(10 * time.Second)
		procs[0].ahead.Store(int64(480 * time.Millisecond))
		var fast sync.WaitGroup
		done := make(chan struct{})
		fast.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-done:
					return
				case <-time.After(2 * time.Millisecond):
					c.do(procs[0], put(fmt.Sprint("fast ", i), "value", node.Always))
				}
			}
		})
		owners := make(map[string][]string)
		for i := range 100 {
			began := time.Now()
			r := c.do(procs[1], expiring(fmt.Sprint("key ", i), "value", 24*time.Hour))
			// Clock.CatchUp sleeps until the newest version is only 450 ms ahead, which takes at most 51 ms.
			// The rest of the limit is for round trips.
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Errorf("a write of %s took %v", r.Owner.Addr, took)
			}
			owners[r.Owner.Addr] = append(owners[r.Owner.Addr], fmt.Sprint("key ", i))
		}
		close(done)
		fast.Wait()
		if len(owners) != len(procs) {
			t.Fatalf("writes at %v, want some at each", owners)
		}
		procs[0].ahead.Store(int64(time.Hour)) // this clock decides on expiry, and the others follow it only within the tolerated skew
		for _, p := range procs[1:] {
			c.do(procs[0], get(owners[procs[0].addr][0], node.LevelQuorum))
			c.do(p, put(owners[p.addr][0], "value", node.Always))
		}
	})
}

// If a server's clock is set back, the server assigns no versions until the clock has passed those that it may already
// have assigned. If that takes only a moment, writes wait instead of failing.
func TestClockSetBackWhileRunning(t *testing.T) {
	inCluster(t, 134, node.DefaultConfig(), func(c *cluster) {
		p := c.start(1)
		if err := p.Create(); err != nil {
			t.Fatal(err)
		}
		var given []node.Version
		for i, ahead := range []time.Duration{0, -400 * time.Millisecond, -1300 * time.Millisecond, -time.Minute, -time.Minute, 0} {
			p.ahead.Store(int64(ahead))
			v, err := c.writeAlone(p, fmt.Sprint("key ", i))
			if refused := i == 3; refused != errors.Is(err, node.ErrClockSkew) || refused != (err != nil) {
				t.Errorf("%d: got %v", i, err)
			}
			if err == nil {
				given = append(given, v)
			}
			if i == 3 {
				time.Sleep(time.Minute)
			}
		}
		if !slices.IsSortedFunc(given, func(a, b node.Version) int {
			if a.Newer(b) {
				return 1
			}
			return -1
		}) {
			t.Errorf("versions went back: %v", given)
		}
	})
}
