package sharding

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/internal/lock"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
)

// fleet runs the members of a service on a fakeRing, in virtual time. It records who runs each shard, and fails the
// test if two members run a shard at once or if a fencing token does not grow.
type fleet struct {
	t       *testing.T
	ring    *fakeRing
	members []*fleetMember
	// stopping, if set, is called when the context of a shard has ended.
	stopping func(ctx context.Context, s *Shard)

	mu         sync.Mutex
	owners     []fleetOwner // by shard
	starts     int
	longestGap time.Duration
}

type fleetOwner struct {
	member  *fleetMember // nil if the shard is stopped
	shard   *Shard       // the latest one
	stopped time.Time
}

type fleetMember struct {
	*Service[*Shard]
	client *fakeClient
	addr   string
	leave  context.CancelFunc
	result func() error // waits for Serve
}

// Do is Service.Do with the error that package chord returns for the key of another member.
func (m *fleetMember) Do(ctx context.Context, key string, f func(*Shard) error) error {
	owner, err := m.Service.Do(ctx, key, f)
	if owner != "" {
		return &movedError{owner}
	}
	return err
}

type movedError struct{ Addr string }

func (e *movedError) Error() string { return "moved to " + e.Addr }

func withFleet(t *testing.T, shards int, test func(t *testing.T, f *fleet)) {
	raced.Bubble(t, func(t *testing.T) {
		seed := rand.Uint64()
		t.Logf("seed %d", seed)
		f := &fleet{t: t, owners: make([]fleetOwner, shards), ring: &fakeRing{
			rng: rand.New(rand.NewPCG(seed, 0)), records: map[string]fakeRecord{}, busy: map[string]time.Time{}, writes: map[string]*broadcast{},
		}}
		defer func() {
			for _, m := range f.members {
				m.Close()
			}
			for _, m := range f.members {
				_ = m.result()
			}
		}()
		test(t, f)
	})
}

// open prepares a member without starting it.
func (f *fleet) open(addr string) *fleetMember {
	m := &fleetMember{client: &fakeClient{ring: f.ring}, addr: addr, result: func() error { return nil }}
	var err error
	if m.Service, err = Open(f.t.Context(), m.client, "s", len(f.owners), func(s *Shard) *Shard { return s }); err != nil {
		f.t.Fatal(err)
	}
	f.members = append(f.members, m)
	return m
}

func (f *fleet) serve(m *fleetMember) *fleetMember {
	ctx, cancel := context.WithCancel(f.t.Context())
	done := make(chan error, 1)
	m.leave, m.result = cancel, sync.OnceValue(func() error { return <-done })
	go func() {
		done <- m.Serve(ctx, m.addr, lock.DefaultLease, func(ctx context.Context, s *Shard) {
			f.started(m, s)
			<-ctx.Done()
			if f.stopping != nil {
				f.stopping(ctx, s)
			}
			f.stopped(s)
		})
	}()
	return m
}

// grow starts n members at the same instant.
func (f *fleet) grow(n int) (added []*fleetMember) {
	for range n {
		added = append(added, f.open(fmt.Sprint("m", len(f.members))))
	}
	for _, m := range added {
		f.serve(m)
	}
	return added
}

func (f *fleet) started(m *fleetMember, s *Shard) {
	f.mu.Lock()
	defer f.mu.Unlock()
	o := &f.owners[s.index]
	if o.member != nil {
		f.t.Errorf("%s starts shard %d while %s runs it", m.addr, s.index, o.member.addr)
	}
	if o.shard != nil {
		if f.longestGap = max(f.longestGap, time.Since(o.stopped)); !s.fence.Newer(o.shard.fence) {
			f.t.Errorf("shard %d: the token %v follows %v", s.index, s.fence, o.shard.fence)
		}
	}
	o.member, o.shard = m, s
	f.starts++
}

func (f *fleet) stopped(s *Shard) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if o := &f.owners[s.index]; o.shard == s {
		o.member, o.stopped = nil, time.Now()
	}
}

func (f *fleet) owner(index int) fleetOwner {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.owners[index]
}

// measure returns the number of starts and the longest time without an owner since the previous call.
func (f *fleet) measure() (starts int, gap time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	starts, gap, f.starts, f.longestGap = f.starts, f.longestGap, 0, 0
	return starts, gap
}

// settle waits until the given members run all shards in even shares, and returns how long that took.
func (f *fleet) settle(members ...*fleetMember) time.Duration {
	f.t.Helper()
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		counts, total, even := map[*fleetMember]int{}, 0, true
		for i := range f.owners {
			counts[f.owner(i).member]++
		}
		for _, m := range members {
			least := len(f.owners) / len(members)
			total, even = total+counts[m], even && (counts[m] == least || counts[m] == least+1)
		}
		if even && total == len(f.owners) {
			return time.Since(began)
		}
		if time.Since(began) > time.Minute {
			f.t.Fatalf("%d members run %d of %d shards; even shares: %t", len(members), total, len(f.owners), even)
		}
	}
}

// keyOf returns a key of the shard.
func keyOf(s *Service[*Shard], index int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint(i); s.ShardOf(key) == index {
			return key
		}
	}
}

func TestJoinAndLeaveMoveOnlyOneShare(t *testing.T) {
	withFleet(t, 256, func(t *testing.T, f *fleet) {
		f.settle(f.grow(5)...)
		f.measure()
		sixth := f.grow(1)[0]
		f.settle(f.members...)
		time.Sleep(2 * lock.DefaultLease)
		if starts, gap := f.measure(); starts != 256/6 || gap > time.Second/2 {
			t.Errorf("a join started %d shards, want %d; the longest gap was %v", starts, 256/6, gap)
		}
		sixth.leave()
		if err := sixth.result(); err != nil {
			t.Error(err)
		}
		if starts, gap := f.measure(); starts != 256/6 || gap > time.Second/2 {
			t.Errorf("a leave started %d shards, want %d; the longest gap was %v", starts, 256/6, gap)
		}
	})
}

func TestManySimultaneousJoinsAndLeaves(t *testing.T) {
	withFleet(t, testtier.Pick(64, 256), func(t *testing.T, f *fleet) {
		first := f.grow(5)
		f.settle(first...)
		check := func(what string, members []*fleetMember) {
			took := f.settle(members...)
			starts, gap := f.measure()
			if t.Logf("25 %s: balanced after %v and %d starts; the longest gap was %v", what, took, starts, gap); gap > 2*time.Second {
				t.Errorf("a shard had no owner for %v", gap)
			}
		}
		f.measure()
		added := f.grow(25)
		check("joins", f.members)
		for _, m := range added {
			m.leave()
		}
		check("leaves", first)
	})
}

// The bound holds at any phase of the renewals, for several crashes at once, and if no watch works.
func TestCrashedMembersAreReplacedInTime(t *testing.T) {
	for _, crashes := range []int{1, 2, 7} {
		for _, deaf := range []bool{false, true} {
			withFleet(t, 32, func(t *testing.T, f *fleet) {
				f.settle(f.grow(8)...)
				time.Sleep(time.Second + f.ring.random(lock.DefaultLease/5))
				f.measure()
				for i, m := range f.members {
					m.client.deafWatch.Store(deaf)
					m.client.cut.Store(i < crashes)
				}
				took := f.settle(f.members[crashes:]...)
				if starts, _ := f.measure(); took > lock.DefaultLease+2*time.Second || starts != 4*crashes {
					t.Errorf("%d crashes, watches lost: %t: %d shards started in %v", crashes, deaf, starts, took)
				}
				for _, m := range f.members {
					m.client.cut.Store(false)
				}
				f.settle(f.members...)
			})
		}
	}
}

// A crashed member is removed in time although the member before it in the table crashes just before it would notice.
func TestCrashOfTheMonitor(t *testing.T) {
	withFleet(t, 12, func(t *testing.T, f *fleet) {
		for range 4 {
			f.grow(1)
			f.settle(f.members...)
		}
		f.members[1].client.cut.Store(true)
		time.Sleep(lock.DefaultLease * 7 / 10)
		f.members[0].client.cut.Store(true)
		time.Sleep(lock.DefaultLease*3/10 + 2*time.Second)
		if got := f.members[3].Members(); slices.Contains(got, "m1") {
			t.Errorf("the members are %v", got)
		}
	})
}

func TestPartitionedOwnerStopsAndIsFenced(t *testing.T) {
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		var cause atomic.Value
		f.stopping = func(ctx context.Context, _ *Shard) { cause.Store(errors.Is(context.Cause(ctx), lock.ErrDeposed)) }
		f.settle(f.grow(2)...)
		old, key := f.owner(0), keyOf(f.members[0].Service, 0)
		old.member.client.cut.Store(true)
		f.settle(f.owner(1).member)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := old.member.Do(ctx, key, func(*Shard) error { return nil }); !errors.Is(err, clienterr.ErrUnavailable) || cause.Load() != true {
			t.Errorf("Do returns %v; the context of run ended with ErrDeposed: %v", err, cause.Load())
		}
		old.member.client.cut.Store(false)
		if err := old.shard.Txn(put(old.shard.Key("k"), nil)); !errors.Is(err, lock.ErrDeposed) {
			t.Errorf("a write of the former owner: %v", err)
		}
	})
}

// After a pause of the whole program, Do can run before the timer that ends the lease.
func TestDoReadsTheClock(t *testing.T) {
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		m := f.grow(1)[0]
		f.settle(m)
		old := f.owner(0).shard
		m.member.Load().validUntil.Store(new(time.Now()))
		err := m.Do(t.Context(), "k", func(s *Shard) error {
			if s == old {
				return errors.New("admitted with an expired lease")
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestRestartKeepsItsShards(t *testing.T) {
	withFleet(t, 10, func(t *testing.T, f *fleet) {
		f.settle(f.grow(3)...)
		time.Sleep(time.Second)
		before := f.members[0].view.Load().addrs
		f.members[1].client.cut.Store(true)
		restarted := f.serve(f.open("m1"))
		f.settle(f.members[0], restarted, f.members[2])
		if got := f.members[0].view.Load().addrs; !slices.Equal(got, before) {
			t.Errorf("the assignment changed from %v to %v", before, got)
		}
		twin := f.serve(f.open("m2"))
		if err := f.members[2].result(); !errors.Is(err, node.ErrCondition) {
			t.Errorf("the older of two members with one address: %v", err)
		}
		f.settle(f.members[0], restarted, twin)
	})
}

// A member that was replaced during a partition does not take its address back, unless its replacement has ended.
func TestReplacedMemberDoesNotReturn(t *testing.T) {
	for _, crashed := range []bool{false, true} {
		withFleet(t, 2, func(t *testing.T, f *fleet) {
			old := f.grow(1)[0]
			f.settle(old)
			old.client.cut.Store(true)
			replacement := f.serve(f.open(old.addr))
			f.settle(replacement)
			replacement.client.cut.Store(crashed)
			time.Sleep(2 * lock.DefaultLease)
			old.client.cut.Store(false)
			time.Sleep(2 * lock.DefaultLease)
			if crashed {
				f.settle(old)
				return
			}
			f.settle(replacement)
			if err := old.result(); !errors.Is(err, node.ErrCondition) {
				t.Errorf("the replaced member: %v", err)
			}
		})
	}
}

// A member with an outdated view does not take a shard from a live owner that it has not heard of.
func TestOutdatedViewTakesNoShard(t *testing.T) {
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		f.ring.apply(expiring(put("s/member/unlisted", nil), time.Minute/2), put("s/{s/0}", []byte(fencePrefix+"unlisted")))
		if took := f.settle(f.grow(1)...); took < time.Minute/2-time.Second {
			t.Errorf("the shard was taken after %v, while its holder had a lease", took)
		}
	})
}

// A claim that takes effect after its shard was reassigned must not block the next owner.
func TestLateClaimIsCanceled(t *testing.T) {
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		m, late := f.open("m"), make(chan node.Op, 1)
		m.client.intercept.Store(new(func(ops []node.Op) error {
			if !strings.HasPrefix(string(ops[0].Value), fencePrefix) || string(ops[0].Value) == fencePrefix {
				return nil
			}
			select {
			case late <- ops[0]:
			default:
			}
			return node.ErrUnknown
		}))
		f.serve(m)
		claim := <-late
		m.leave()
		if err := m.result(); err != nil {
			t.Error(err)
		}
		if _, err := f.ring.apply(claim); !errors.Is(err, node.ErrCondition) {
			t.Errorf("the late claim: got %v, want a conflict", err)
		}
	})
}

func TestUnknownOutcomeRestartsTheShard(t *testing.T) {
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		m := f.grow(1)[0]
		f.settle(m)
		old := f.owner(0).shard
		var late []node.Op
		m.client.intercept.Store(new(func(ops []node.Op) error {
			if len(ops) == 1 {
				return nil
			}
			late = ops
			return node.ErrUnknown
		}))
		write := put(old.Key("k"), nil)
		if first, second := old.Txn(write), old.Txn(write); !errors.Is(first, node.ErrUnknown) || !errors.Is(second, lock.ErrDeposed) {
			t.Errorf("got %v and then %v", first, second)
		}
		err := m.Do(t.Context(), "k", func(s *Shard) error {
			if s == old {
				t.Error("the handle, which has the application's memory, was kept")
			}
			_, err := f.ring.apply(late...)
			return err
		})
		if !errors.Is(err, node.ErrCondition) {
			t.Errorf("the late transaction: got %v, want a conflict", err)
		}
	})
}

func TestHandoverWaitsForRunForOneLease(t *testing.T) {
	for _, stopTime := range []time.Duration{lock.DefaultLease / 2, 2 * lock.DefaultLease} {
		withFleet(t, 1, func(t *testing.T, f *fleet) {
			saved := make(chan error, 2)
			f.stopping = func(_ context.Context, s *Shard) {
				if stopTime > lock.DefaultLease {
					f.stopped(s) // the overlap is intended
				}
				time.Sleep(stopTime)
				saved <- s.Txn(put(s.Key("state"), nil))
			}
			old := f.grow(1)[0]
			f.settle(old)
			next := f.grow(1)[0]
			time.Sleep(time.Second)
			old.leave()
			if took := f.settle(next); took < min(stopTime, lock.DefaultLease) || took > min(stopTime, lock.DefaultLease)+time.Second {
				t.Errorf("run took %v to stop, and the handover took %v", stopTime, took)
			}
			if err := <-saved; errors.Is(err, lock.ErrDeposed) != (stopTime > lock.DefaultLease) {
				t.Errorf("a write after %v: %v", stopTime, err)
			}
			next.Close()
			<-saved
		})
	}
}

// The old owner does not redirect a request to a member that would send it back.
func TestNoRedirectLoop(t *testing.T) {
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		old := f.grow(1)[0]
		f.settle(old)
		next := f.grow(1)[0]
		time.Sleep(time.Second)
		next.client.deafWatch.Store(true)
		old.leave()
		var err error
		for ; err == nil; time.Sleep(time.Millisecond) {
			err = old.Do(t.Context(), "k", func(*Shard) error { return nil })
		}
		if moved, ok := errors.AsType[*movedError](err); !ok || moved.Addr != next.addr {
			t.Fatalf("got %v, want a redirect", err)
		}
		if err := next.Do(t.Context(), "k", func(*Shard) error { return nil }); err != nil {
			t.Errorf("after the redirect: %v", err)
		}
	})
}

func TestRunThatReturnsStartsAgain(t *testing.T) {
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var starts atomic.Int32
		if err := f.open("m").Serve(ctx, "m", lock.DefaultLease, func(context.Context, *Shard) { starts.Add(1) }); err != nil || starts.Load() != 10 {
			t.Errorf("%d starts in 10 s, and the error %v", starts.Load(), err)
		}
	})
}

func TestServeReturns(t *testing.T) {
	for name, c := range map[string]struct {
		key        string
		fail, want error
	}{
		"if the ring is unavailable":  {"", clienterr.ErrUnavailable, nil},
		"if the table is unavailable": {"s/table", clienterr.ErrUnavailable, nil},
		"if a fence is unavailable":   {"s/{", clienterr.ErrUnavailable, nil},
		"if the token is revoked":     {"", access.ErrLogin, access.ErrLogin},
		"if a fence is denied":        {"s/{", access.ErrDenied, access.ErrDenied},
	} {
		withFleet(t, 4, func(t *testing.T, f *fleet) {
			f.settle(f.grow(2)...)
			m, began := f.members[0], time.Now()
			m.client.intercept.Store(new(func(ops []node.Op) error {
				if strings.HasPrefix(string(ops[0].Key), c.key) {
					return c.fail
				}
				return nil
			}))
			m.leave()
			if err := m.result(); !errors.Is(err, c.want) || time.Since(began) > 3*lock.DefaultLease {
				t.Errorf("%s: Serve returned %v after %v", name, err, time.Since(began))
			}
			f.settle(f.members[1])
		})
	}
}

// During an outage, a request can time out just after an attempt at an address that no longer belongs to the ring.
func TestReusedAddressDoesNotEndTheService(t *testing.T) {
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		m := f.grow(1)[0]
		f.settle(m)
		m.client.intercept.Store(new(func([]node.Op) error {
			return fmt.Errorf("%w; the last attempt failed with: %w", context.DeadlineExceeded, access.ErrStranger)
		}))
		time.Sleep(2 * lock.DefaultLease)
		m.client.intercept.Store(nil)
		f.settle(m)
		m.client.intercept.Store(new(func([]node.Op) error { return access.ErrStranger }))
		if err := m.result(); !errors.Is(err, access.ErrStranger) {
			t.Errorf("after reaching only strangers: %v", err)
		}
	})
}

func TestDoNamesWhyAShardHasNoOwner(t *testing.T) {
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		m := f.open("m0")
		m.client.intercept.Store(new(func([]node.Op) error { return errors.New("the store is full") }))
		f.serve(m)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := m.Do(ctx, "key", nil); !errors.Is(err, clienterr.ErrUnavailable) || !strings.Contains(err.Error(), "the store is full") {
			t.Errorf("got %v, want it unavailable because the store is full", err)
		}
	})
}

func TestDeletedTableIsRebuilt(t *testing.T) {
	withFleet(t, 8, func(t *testing.T, f *fleet) {
		f.settle(f.grow(3)...)
		f.ring.apply(del("s/table"))
		time.Sleep(time.Second)
		f.settle(f.members...)
	})
}

// Members join, leave and are partitioned at random, while writes fail, take effect late, or lose their responses. The
// fleet checks that no shard ever has two owners. In the end, every shard must have one.
func TestRandomFaults(t *testing.T) {
	for range testtier.Pick(3, 50) {
		withFleet(t, 16, func(t *testing.T, f *fleet) {
			var late sync.WaitGroup
			defer late.Wait()
			flaky := func(ops []node.Op) error {
				if ops[0].Kind == node.OpGet || f.ring.random(5) > 0 {
					return nil
				}
				late.Go(func() {
					time.Sleep(f.ring.random(2) * f.ring.random(lock.DefaultLease))
					f.ring.apply(ops...)
				})
				return node.ErrUnknown
			}
			live := f.grow(3)
			for range 40 {
				i := int(f.ring.random(time.Duration(len(live))))
				switch m := live[i]; f.ring.random(5) {
				case 0:
					live = append(live, f.grow(1)...)
				case 1:
					if len(live) > 1 {
						m.leave()
						live = slices.Delete(live, i, i+1)
					}
				case 2:
					m.client.cut.Store(!m.client.cut.Load())
				default:
					m.client.intercept.Store(&flaky)
				}
				time.Sleep(f.ring.random(2) * f.ring.random(4*time.Second))
			}
			for _, m := range f.members {
				m.client.cut.Store(false)
				m.client.intercept.Store(nil)
			}
			time.Sleep(2 * lock.DefaultLease)
			f.settle(live...)
		})
	}
}

// The claims of thousands of shards must not overload a slow ring, because the members would lose their leases and start
// again.
func TestManyShardsOnASlowRing(t *testing.T) {
	testtier.FullOnly(t)
	withFleet(t, maxShards, func(t *testing.T, f *fleet) {
		var mu sync.Mutex
		var idleAt time.Time
		var timeouts int
		// The ring serves 400 requests per second in order, including those whose callers have given up.
		queue := func([]node.Op) error {
			mu.Lock()
			wait := max(0, time.Until(idleAt)) + time.Second/400
			idleAt = time.Now().Add(wait)
			if wait > fakeTimeout {
				timeouts++
			}
			mu.Unlock()
			time.Sleep(min(wait, fakeTimeout))
			if wait > fakeTimeout {
				return clienterr.ErrUnavailable
			}
			return nil
		}
		for i := range 3 {
			f.open(fmt.Sprint("m", i)).client.intercept.Store(&queue)
		}
		for _, m := range f.members {
			f.serve(m)
		}
		time.Sleep(20 * time.Second) // the least that a read and a write for each shard take
		f.settle(f.members...)
		mu.Lock()
		defer mu.Unlock()
		if timeouts > 0 {
			t.Errorf("%d requests have timed out", timeouts)
		}
	})
}
