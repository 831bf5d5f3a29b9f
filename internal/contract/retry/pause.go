package retry

import (
	"errors"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node/kv"
)

const (
	minPause = 10 * time.Millisecond // before the first retry
	maxPause = 160 * time.Millisecond
	// fewTries is how many attempts may fail for lack of replicas before the error is returned. A dead replica is
	// replaced within 0.13 s, but the ring may also have too few servers.
	fewTries = 5
	// minFailoverWait is the least time that a command must have left to wait for an unresponsive owner's replacement.
	// A command with a shorter deadline, such as a cache read, is better off failing at once.
	minFailoverWait = 500 * time.Millisecond
	// minQueueWait is the least time that a command must have left to join a blocked queue again. With the default
	// timeouts, the owner holds such an attempt for up to 500 ms, even beyond the command's deadline.
	minQueueWait = maxPause + 500*time.Millisecond
)

// Pause returns how long the Redis and memcached frontends wait before the next attempt. It reports false if the
// operation has had no effect and cannot succeed in the time that is left.
func (a *Attempts) Pause(left time.Duration) (pause time.Duration, ok bool) {
	doublings := min(max(a.failed-1, 0), 8)
	return min(minPause<<doublings, maxPause), a.maybe || !a.hopeless(left)
}

func (a *Attempts) hopeless(left time.Duration) bool {
	if errors.Is(a.last, kv.ErrSilent) {
		return left < minFailoverWait
	}
	if errors.Is(a.last, kv.ErrQueued) {
		return left < minQueueWait || errors.Is(a.last, contract.ErrNoTime)
	}
	for _, lasting := range []error{kv.ErrKeysClosed, kv.ErrMinority, kv.ErrStoreFull, kv.ErrApart} {
		if errors.Is(a.last, lasting) {
			return true
		}
	}
	return errors.Is(a.last, kv.ErrConsistency) && a.tooFew >= fewTries
}
