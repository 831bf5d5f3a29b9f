package follow

import (
	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/ring"
)

// Sync waits until the Handler has received every write at the given ring positions that was acknowledged before the
// call, as either Changes or Lost. Positions that the Follower does not cover need no wait.
//
// Reading the owner's queue would not be enough, because that server may have been deposed. Sync therefore waits for a
// confirmation that was requested after the call began, which concurrent calls share. If none arrives, the lease ends,
// so Sync returns within leaseTime and leaseCheck.
func (f *Follower) Sync(places []ring.ID) {
	f.mu.Lock()
	f.syncs++
	number := f.syncs
	f.mu.Unlock()
	// Bound: each lease is renewed or ends.
	for {
		changed := f.demand(places, number)
		if changed == nil {
			return
		}
		select {
		case <-changed:
		case <-f.life.Done():
			f.endLeases(func(lease) bool { return true })
		}
	}
}

// demand requests the confirmations that a call of Sync still needs. It returns nil if there are none.
func (f *Follower) demand(places []ring.ID, number uint64) (changed <-chan struct{}) {
	f.reporting.Lock()
	defer f.reporting.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, place := range places {
		l := f.leases.at(place)
		if l == nil || l.Doubted || l.synced >= number {
			continue
		}
		l.wanted = max(l.wanted, number)
		pace.Wake(l.source.demanded)
		if f.changed == nil {
			f.changed = make(chan struct{})
		}
		changed = f.changed
	}
	return changed
}

// wakeSyncs makes the waiting calls of Sync check their leases again. The caller holds the lock.
func (f *Follower) wakeSyncs() {
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}

// demands returns the number of calls of Sync so far. It also reports whether any of them are waiting for a source,
// and whether the source's previous request should have satisfied all of those.
func (f *Follower) demands(s *source) (syncs uint64, waiting, overdue bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	drain(s.demanded)
	overdue = true
	for i := range f.leases {
		if l := &f.leases[i]; l.source == s && l.wanted > l.synced {
			waiting, overdue = true, overdue && l.wanted <= s.syncs
		}
	}
	return f.syncs, waiting, waiting && overdue
}
