package host

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// fallbacks keeps snapshots of the store from just before the server may have started to miss writes: when it starts,
// when it was paused, and when it loses contact with a peer. Such a server catches up in no particular order, so it may
// have the head of a collection without its pages. If the other replicas are lost at that point, the snapshots are the
// only intact copies. See recovery.go.
type fallbacks struct {
	peerFailed atomic.Bool // since the last tick

	once sync.Once
	held chan struct{} // see lock
	kept []fallback    // oldest first
}

type fallback struct {
	*store.Snapshot
	since time.Time
}

const (
	fallbackTick = 500 * time.Millisecond
	fallbackHold = time.Minute      // how long a snapshot is kept once all of the server's keys have a quorum
	fallbackCalm = 10 * time.Second // peer failures that are closer together count as one
	maxFallbacks = 4
	// fallbackRoom is the free disk space that fallbackHold needs. A snapshot keeps compactions from discarding even the
	// deletions of later keys, so a busy store grows until the snapshot is released, and then needs room to compact.
	fallbackRoom = 256 << 20
	crampedHold  = 3 * time.Second // replaces fallbackHold below fallbackRoom; long enough to notice a lost quorum
)

// lock guards kept. It is not a mutex, because a recovery sleeps while it holds the lock, and waiting for a mutex would
// stop the virtual time of tests.
func (f *fallbacks) lock() (unlock func()) {
	f.once.Do(func() { f.held = make(chan struct{}, 1) })
	f.held <- struct{}{}
	return func() { <-f.held }
}

// watch subscribes to the failures of peers.
func (f *fallbacks) watch(events *node.Events) {
	failed := events.PeerFailed
	events.PeerFailed = func(peer ring.Ref, err error) {
		failed(peer, err)
		f.peerFailed.Store(true)
	}
}

// run takes and releases snapshots until ctx ends. A pause can only be noticed afterward, so the snapshot of the
// previous tick is always held.
func (f *fallbacks) run(ctx context.Context, records *store.Pebble, status func() node.Status) {
	defer f.release(func(fallback) bool { return true })
	ticks := time.NewTicker(fallbackTick)
	defer ticks.Stop()
	var failed time.Time
	for ctx.Err() == nil {
		snapshot, taken := records.Snapshot(), time.Now()
		select {
		case <-ticks.C:
		case <-ctx.Done():
		}
		now := time.Now()
		unavailable := sync.OnceValue(func() bool { return len(unavailableRanges(status())) > 0 })
		keep := now.Sub(taken) > 2*fallbackTick
		if f.peerFailed.Swap(false) {
			keep, failed = keep || now.Sub(failed) > fallbackCalm && !unavailable(), now
		}
		if keep {
			f.keep(snapshot)
		} else {
			_ = snapshot.Close() // it never fails
		}
		full := records.Writable() != nil // snapshots keep deletes from freeing space
		cramped := sync.OnceValue(func() bool {
			free := records.Stats().FreeBytes // 0 if it is unknown
			return free > 0 && free < fallbackRoom
		})
		f.release(func(k fallback) bool {
			age := now.Sub(k.since)
			expired := age > fallbackHold || age > crampedHold && cramped()
			return full || expired && !unavailable()
		})
	}
}

func (f *fallbacks) keep(snapshot *store.Snapshot) {
	defer f.lock()()
	if len(f.kept) == maxFallbacks {
		_ = f.kept[0].Close() // it never fails
		f.kept = f.kept[1:]
	}
	f.kept = append(f.kept, fallback{snapshot, time.Now()})
}

func (f *fallbacks) release(over func(fallback) bool) {
	defer f.lock()()
	f.kept = slices.DeleteFunc(f.kept, func(k fallback) bool {
		if !over(k) {
			return false
		}
		_ = k.Close() // it never fails
		return true
	})
}

// with calls use with the snapshots, newest first. They are not released until use returns.
func (f *fallbacks) with(use func([]*store.Snapshot)) {
	defer f.lock()()
	var snapshots []*store.Snapshot
	for _, k := range slices.Backward(f.kept) {
		snapshots = append(snapshots, k.Snapshot)
	}
	use(snapshots)
}
