package client

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// The delivered versions determine whether a key must be read again. Only the most recently delivered keys are
// remembered.
func TestDeliveredVersions(t *testing.T) {
	v := func(n uint64) node.Version { return node.Version{Time: n, Origin: 1} }
	const later = time.Minute
	m := newDeliveredVersions(4)
	m.put(ring.ID{1}, deliveredVersion{version: v(5)})
	m.put(ring.ID{2}, deliveredVersion{version: v(5), expiresAt: later})
	for i, test := range []struct {
		id     byte
		stored node.Version
		now    time.Duration
		want   bool
	}{
		{1, v(4), 0, false},
		{1, v(5), 2 * later, false},
		{1, v(6), 0, true},
		{1, node.Version{}, 2 * later, false}, // a value that was replaced by one that does not expire
		{2, v(5), later - 1, false},
		{2, node.Version{}, later, true},
		{2, v(5), later, true}, // it may have expired while the server's stream was down
		{3, v(1), 0, true},
		{3, node.Version{}, 0, true},
	} {
		if got := m.stale(ring.ID{test.id}, test.stored, test.now); got != test.want {
			t.Errorf("%d: %v of %d at %v: got %v, want %v", i, test.stored, test.id, test.now, got, test.want)
		}
	}
	m.put(ring.ID{2}, deliveredVersion{version: v(5), expiresAt: later, expired: true})
	if m.stale(ring.ID{2}, v(5), 2*later) {
		t.Error("that it has expired was told")
	}
	for i := range byte(4) {
		m.put(ring.ID{10 + i}, deliveredVersion{version: v(1)})
		m.put(ring.ID{10 + i}, deliveredVersion{version: v(2)})
	}
	for id, want := range map[byte]bool{1: false, 2: false, 10: true, 11: true, 12: true, 13: true} {
		if got, ok := m.get(ring.ID{id}); ok != want || ok && got.version != v(2) {
			t.Errorf("of %d: %v, remembered %v, want %v", id, got, ok, want)
		}
	}
}

// A prefix watch fails after 30 seconds in which no server streams, or so many are down that it could miss a write. It
// drops a failed server that no other server names.
func TestPrefixMembers(t *testing.T) {
	c, err := NewClient(DefaultClientConfig("127.0.0.1:1"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	down := fmt.Errorf("down: %w", node.ErrUnreachable)
	const patience = int(watchTimeout / prefixCheck)
	for i, test := range []struct {
		up, down, checks int
		gives            bool
	}{
		{1, 0, 2 * patience, false},
		{2, 1, 2 * patience, false},
		{2, 2, 1, false}, // the program was suspended for an hour, and its connections have broken
		{2, 2, patience, false},
		{2, 2, patience + 1, true},
		{0, 1, 1, false},
		{0, 1, patience, false},
		{0, 1, patience + 1, true},
	} {
		w := &prefixWatch{c: c, spare: 1, start: time.Now().Add(-time.Hour), entered: make(chan node.Hello, 1), members: members{c: c, byAddr: make(map[string]*memberStream)}}
		for k := range test.up + test.down {
			s := &memberStream{stop: func() {}, up: k < test.up}
			if !s.up {
				s.failed = down
			}
			w.members.byAddr[fmt.Sprint(k)] = s
		}
		var err error
		for range test.checks {
			if err != nil {
				t.Errorf("%d: it gives up too soon: %v", i, err)
			}
			err = w.check(ctx)
		}
		w.tasks.Wait()
		var failed *OpError
		if gives := err != nil; gives != test.gives || gives && (!errors.As(err, &failed) || !failed.Retryable || !errors.Is(err, node.ErrUnreachable)) {
			t.Errorf("%d: got %v", i, err)
		}
	}

	stopped := make(map[string]bool)
	m := members{c: c, byAddr: make(map[string]*memberStream)}
	for _, addr := range []string{"a", "b", "c"} {
		m.byAddr[addr] = &memberStream{stop: func() { stopped[addr] = true }}
	}
	if named := m.note(memberEvent{addr: "a", stored: node.Stored{Around: []string{"a", "b", "c", "d"}}}); fmt.Sprint(named) != "[d]" {
		t.Errorf("named for the first time are %v", named)
	}
	m.note(memberEvent{addr: "b", err: down})
	m.note(memberEvent{addr: "c", err: down})
	if len(stopped) > 0 || m.listed(2) {
		t.Errorf("given up are %v, though they are named; all is listed: %v", stopped, m.listed(2))
	}
	m.note(memberEvent{addr: "a", stored: node.Stored{Around: []string{"a", "b"}, Listed: true}})
	if !stopped["c"] || stopped["b"] || m.byAddr["c"] != nil {
		t.Errorf("given up are %v, want c", stopped)
	}
	if m.listed(0) || !m.listed(1) {
		t.Error("one process has listed, and one cannot be reached")
	}
	m.note(memberEvent{addr: "a", err: down})
	if stopped["a"] || stopped["b"] {
		t.Errorf("given up are %v, though nobody is left to name others", stopped)
	}
	if m.note(memberEvent{addr: "c", stored: node.Stored{Around: []string{"e"}}}) != nil {
		t.Error("one that was given up is listened to")
	}
}

// A prefix watch notices that servers have recovered even while its caller is slow to consume changes. Otherwise it
// would fail because they still seem to be down.
func TestPrefixMembersWhileKeysWait(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		c, err := NewClient(DefaultClientConfig("127.0.0.1:1"))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		w := &prefixWatch{c: c, spare: 1, start: time.Now(), backlog: []node.Entry{{Key: []byte("waits")}}, reading: make(map[string]*prefixRead)}
		for i := range prefixReads { // these reads never finish
			w.reading[fmt.Sprint(i)] = &prefixRead{}
		}
		w.members = members{c: c, byAddr: make(map[string]*memberStream), status: make(chan memberEvent), stored: make(chan memberEvent)}
		for _, addr := range []string{"a", "b", "c"} {
			w.members.byAddr[addr] = &memberStream{stop: func() {}, up: addr == "a", around: []string{"a", "b", "c"}}
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := make(chan error, 1)
		go func() { ended <- w.run(ctx) }()
		time.Sleep(watchTimeout / 2)
		for _, addr := range []string{"b", "c"} {
			go w.members.publish(ctx, memberEvent{addr: addr, stored: node.Stored{Around: []string{"a", "b", "c"}}})
			go w.members.publish(ctx, memberEvent{addr: addr, stored: node.Stored{Listed: true}}) // this blocks
		}
		time.Sleep(2 * watchTimeout)
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("it ends with %v", err)
		}
		if len(w.backlog) != 1 || w.members.byAddr["b"].listed {
			t.Errorf("%d keys wait, and others were taken", len(w.backlog))
		}
	})
}

// Failing attempts are abandoned after 30 seconds. A suspension of the program counts as at most one attempt.
func TestFailureTimer(t *testing.T) {
	now := time.Now()
	var v failureTimer
	v.renew(now)
	after := func(d time.Duration) bool {
		now = now.Add(d)
		return v.over(now)
	}
	if after(time.Hour) || after(maxWatchAttempt) || after(maxWatchAttempt-time.Second) {
		t.Error("it gives up, though it was stopped nearly all the time")
	}
	if !after(2 * time.Second) {
		t.Error("it does not give up")
	}
	v.renew(now)
	for range int(watchTimeout / maxWatchAttempt) {
		if after(maxWatchAttempt) {
			t.Error("after it has worked, it does not begin anew")
		}
	}
}
