package follow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/testutil/raced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
)

type fakeOwner struct {
	sink  atomic.Pointer[feed.Sink]
	owned atomic.Pointer[feed.Range]

	keepsExpired atomic.Bool
}

func (o *fakeOwner) SetSink(sink *feed.Sink) { o.sink.Store(sink) }
func (*fakeOwner) Around() []string          { return []string{"local", "remote"} }
func (*fakeOwner) Placement() ring.Placement { return ring.BySlot }
func (*fakeOwner) MaxKeyBytes() int          { return 1 << 20 }

func (o *fakeOwner) ReportExpired(context.Context, ring.Arc) bool { return !o.keepsExpired.Load() }

func (o *fakeOwner) ConfirmOwned(context.Context, ring.Arc) []feed.Range {
	if r := o.owned.Load(); r != nil {
		return []feed.Range{*r}
	}
	return nil
}

// pair is a Follower of all events, and another server that owns all keys.
type pair struct {
	*Follower
	fakeOwner
	denies              atomic.Bool
	old                 atomic.Bool // the owner ignores Urgent, and no change or later call wakes a waiting call
	denials             atomic.Int32
	deaf                atomic.Bool // responses get lost
	wasLost, wasResumed atomic.Bool // Handler.Lost and Handler.Resumed have been called

	received sync.Mutex
	keys     []string
}

func inPair(t *testing.T, test func(t *testing.T, p *pair)) {
	raced.Bubble(t, func(t *testing.T) {
		p := new(pair)
		p.owned.Store(&feed.Range{Epoch: 1})
		remote := NewLog("remote", &p.fakeOwner)
		s := &Server{Addr: "local", Log: NewLog("local", new(fakeOwner)), Context: t.Context(), Go: func(task func()) { go task() }}
		s.Read = func(ctx context.Context, _ string, q *chordv1.ReadFeedRequest) (*chordv1.ReadFeedResponse, error) {
			if p.denies.Load() {
				p.denials.Add(1)
				return nil, access.ErrDenied
			}
			var wait time.Duration
			if p.old.Load() {
				wait = time.Duration(q.GetWaitMs()) * time.Millisecond
				q = &chordv1.ReadFeedRequest{Reader: q.GetReader(), Received: q.GetReceived(), Subject: q.GetSubject(), Confirm: q.GetConfirm()}
			}
			response, err := remote.ReadFeed(ctx, q)
			time.Sleep(wait)
			if p.deaf.Load() {
				return nil, errors.New("lost")
			}
			return response, err
		}
		p.Follower = s.Follow(AllEvents, Handler{
			Lost:    func([]ring.Arc) { p.wasLost.Store(true) },
			Resumed: func() { p.wasResumed.Store(true) },
			Changes: func(changes []feed.Change) {
				p.received.Lock()
				defer p.received.Unlock()
				for _, c := range changes {
					p.keys = append(p.keys, string(c.Key))
				}
			},
		})
		p.Await()
		test(t, p)
		p.Stop()
		time.Sleep(2 * readerLifetime)
		remote.mu.Lock()
		defer remote.mu.Unlock()
		if p.sink.Load() != nil || remote.bytes != 0 {
			t.Errorf("without followers, the owner has the sink %v and %d queued bytes", p.sink.Load(), remote.bytes)
		}
	})
}

func TestLostResponsesLoseNoChanges(t *testing.T) {
	inPair(t, func(t *testing.T, p *pair) {
		var want []string
		for round := range 4 {
			p.deaf.Store(round%2 == 0)
			for range 1000 { // more than one response holds
				key := fmt.Sprintf("%01000d", len(want))
				want = append(want, key)
				p.sink.Load().Append(feed.Change{Key: []byte(key), Event: feed.Set})
			}
			time.Sleep(heartbeat)
		}
		p.received.Lock()
		defer p.received.Unlock()
		if !slices.Equal(p.keys, want) || p.wasLost.Load() || p.wasResumed.Load() {
			t.Errorf("got %d changes, want %d in order; lost: %v, resumed: %v", len(p.keys), len(want), p.wasLost.Load(), p.wasResumed.Load())
		}
	})
}

// The Handler hears of everything that can hide a change, and of nothing else.
func TestGaps(t *testing.T) {
	becomes := func(r *feed.Range) func(*pair) { return func(p *pair) { p.owned.Store(r) } }
	for name, test := range map[string]struct {
		fault                  func(p *pair)
		lost, resumed, covered bool
	}{
		"nothing":         {func(*pair) {}, false, false, true},
		"silence":         {func(p *pair) { p.deaf.Store(true) }, true, false, false},
		"no quorum":       {becomes(nil), true, false, false},
		"no expiry":       {func(p *pair) { p.keepsExpired.Store(true) }, true, false, false},
		"adopted records": {becomes(&feed.Range{Epoch: 2}), true, false, true},
		"another owner":   {becomes(&feed.Range{Epoch: 3, Since: 1}), true, true, true},
		"doubt":           {becomes(&feed.Range{Epoch: 1, Doubts: 1, Doubted: true}), true, false, false},
		"settled doubt":   {becomes(&feed.Range{Epoch: 1, Doubts: 1}), true, false, true},
		"unknown outcome": {func(p *pair) { p.sink.Load().Append(feed.Change{Event: feed.Unknown}) }, false, true, true},
		"overflow": {func(p *pair) {
			p.sink.Load().Append(slices.Repeat([]feed.Change{{Key: make([]byte, 1<<20), Event: feed.Set}}, maxQueuedBytes>>20)...)
		}, true, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, func(t *testing.T, p *pair) {
				test.fault(p)
				time.Sleep(leaseTime + leaseCheck)
				got := [...]bool{p.wasLost.Load(), p.wasResumed.Load(), p.Covers(ring.ID{1})}
				if want := [...]bool{test.lost, test.resumed, test.covered}; got != want {
					t.Errorf("lost, resumed and covered are %v, want %v", got, want)
				}
			})
		})
	}
}

// The name of a server that has left can come to lead to another server.
func TestServerIsReadUnderOneAddress(t *testing.T) {
	inPair(t, func(t *testing.T, p *pair) {
		p.meet([]string{"departed"})
		time.Sleep(leaseTime)
		p.sink.Load().Append(feed.Change{Key: []byte("k"), Event: feed.Set})
		time.Sleep(2 * readerLifetime)
		p.received.Lock()
		defer p.received.Unlock()
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.keys) != 1 || p.wasLost.Load() || len(p.sources) != 2 {
			t.Errorf("got the changes %q from %d sources, want one change and 2 sources; lost: %v", p.keys, len(p.sources), p.wasLost.Load())
		}
	})
}

func TestRolledBackServerIsRarelyCalled(t *testing.T) {
	inPair(t, func(t *testing.T, p *pair) {
		p.denies.Store(true)
		time.Sleep(deniedPause / 2)
		if n := p.denials.Load(); n != 1 {
			t.Errorf("%d calls were denied, want 1", n)
		}
	})
}

// Sync needs no time on a healthy ring. Without a confirmation, it returns only after Handler.Lost.
func TestSync(t *testing.T) {
	for name, fault := range map[string]func(*pair){
		"healthy":   nil,
		"silence":   func(p *pair) { p.deaf.Store(true) },
		"no quorum": func(p *pair) { p.owned.Store(nil) },
		"doubt":     func(p *pair) { p.owned.Store(&feed.Range{Epoch: 1, Doubts: 1, Doubted: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, func(t *testing.T, p *pair) {
				time.Sleep(heartbeat / 2) // a request is now waiting for changes
				limit := time.Duration(0)
				if fault != nil {
					fault(p)
					limit = leaseTime + leaseCheck
				}
				began := time.Now()
				p.Sync([]ring.ID{{1}})
				if took := time.Since(began); took > limit || p.wasLost.Load() != (fault != nil) {
					t.Errorf("Sync took %v, want at most %v; lost: %v", took, limit, p.wasLost.Load())
				}
			})
		})
	}
}

// At an owner that runs commit 271a8bd2, an abandoned call keeps waiting, and can take the signal of the current call.
func TestSyncWithOldOwner(t *testing.T) {
	inPair(t, func(t *testing.T, p *pair) {
		p.old.Store(true)
		time.Sleep(heartbeat)
		for i := range 10 {
			time.Sleep(heartbeat / 7)
			p.sink.Load().Append(feed.Change{Key: []byte("k"), Event: feed.Set})
			began := time.Now()
			p.Sync([]ring.ID{{1}})
			p.received.Lock()
			if took := time.Since(began); len(p.keys) != i+1 || took > 0 || p.wasLost.Load() {
				t.Errorf("got %d of %d changes after %v; lost: %v", len(p.keys), i+1, took, p.wasLost.Load())
			}
			p.received.Unlock()
		}
	})
}
