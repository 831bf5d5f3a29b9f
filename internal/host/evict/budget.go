package evict

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/node"
)

const (
	// maxHeadroom limits the space that is kept free so that writes need not wait for eviction.
	maxHeadroom = 8 << 20
	// maxWait is how long a write may wait for space. It is below the time after which the sender suspects the owner.
	maxWait = time.Second
	// maxCredit is how many bytes are admitted between two looks at the store's memory.
	maxCredit = 32 << 10

	tooLarge = "the value is larger than its owner's share of the database's --evict bound"
)

var (
	errNothingToEvict = fmt.Errorf("%w: the database has reached its --evict bound, and its policy finds no key to evict", node.ErrStoreFull)
	errTooLarge       = fmt.Errorf("%w: %s", node.ErrStoreFull, tooLarge)
	errCrowded        = fmt.Errorf("%w: the last eighth of --max-memory is reserved for databases without an --evict bound", node.ErrStoreFull)

	// A cache is never full. A sender retries after errTooSlow until its own timeout. ErrNoRoute tells it that
	// nothing was applied, without marking the owner as failed.
	errTooSlow   = errlike.New(node.ErrNoRoute, "the database has reached its --evict bound, and eviction has not freed space in time")
	errNeverFits = fmt.Errorf("%w: %s", node.ErrInvalid, tooLarge)
)

// budget admits writes to a database while its stored bytes and the bytes of the writes in flight fit in a limit.
// Writes that do not fit wait in order of arrival.
type budget struct {
	used, candidates *atomic.Int64 // maintained by the index
	pressure         chan struct{} // wakes the evictor
	memory           *memory
	disk             *disk // nil unless isCache is true
	isCache          bool  // the policy may evict every key

	// These fields change only under mu.
	active atomic.Bool
	limit  atomic.Int64

	delayed, refused atomic.Int64 // writes
	unstored         atomic.Int64 // bytes that admitLargeValue has admitted since the database last grew
	owed             atomic.Int64 // bytes that must be freed for the sake of full replicas

	mu       sync.Mutex
	reserved int64
	waiting  []*waiter
	evicting bool  // space may still be freed, even if there are no candidates
	credit   int64 // see maxCredit
}

// request asks for space for one or more writes.
type request struct {
	bytes int64
	// program is set if the writes are programs. A program may turn out to delete keys, so it is admitted without space if
	// waiting is futile. The owner then rejects it if it adds data; see checkGrowth.
	program bool
}

// decision is the response to a request. The caller must release the reserved bytes when the writes have ended.
type decision struct {
	reserved int64
	err      error
}

type waiter struct {
	request
	done chan decision // buffered
}

func headroom(limit int64) int64 { return min(limit/16, maxHeadroom) }

// configure sets the limit. An inactive budget admits everything.
func (b *budget) configure(active bool, limit int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.active.Store(active)
	b.limit.Store(limit)
	b.unstored.Store(0) // in case those writes have failed
	b.admitWaiting()
}

// decide admits or refuses a request, or reports false if the request must wait. It requires mu.
func (b *budget) decide(r request) (decision, bool) {
	refuse := func(err error) (decision, bool) {
		if r.program {
			err = nil
		}
		return decision{err: err}, true
	}
	limit, used := b.limit.Load(), b.used.Load()
	if r.program {
		r.bytes = min(r.bytes, limit/2) // only an estimate, which must not empty the database
	}
	switch {
	case !b.active.Load() || limit == 0: // without a limit, the server owns no key of the database
		return decision{}, true
	case r.bytes > limit && b.isCache:
		return refuse(errNeverFits)
	case r.bytes > limit:
		return refuse(errTooLarge)
	case b.disk.delaysWrites(), b.owed.Load() > 0:
		return decision{}, false
	}
	if b.credit <= 0 && !b.memory.above(waitAt, b.reserved) {
		b.credit = maxCredit
	}
	switch {
	case b.credit <= 0 && !b.isCache && b.memory.above(waitAt, 0), b.credit <= 0 && b.displaced():
		return refuse(errCrowded)
	case b.credit <= 0 && (b.reserved > 0 || !b.squeezed()):
		return decision{}, false
	case used+b.reserved+r.bytes <= limit, b.isCache && b.exhausted() && b.reserved == 0:
		b.reserved += r.bytes
		b.credit -= r.bytes
		return decision{reserved: r.bytes}, true
	case !b.isCache && b.exhausted() && used+r.bytes > limit:
		return refuse(errNothingToEvict)
	}
	return decision{}, false
}

// exhausted reports whether eviction cannot free any space. It requires mu.
func (b *budget) exhausted() bool { return !b.evicting && b.candidates.Load() == 0 }

// displaced reports whether other data fills the in-memory store, although the database has nothing left to evict. It
// requires mu.
func (b *budget) displaced() bool {
	return b.exhausted() && b.memory.filledByOthers()
}

// squeezed reports whether a cache has nothing left to evict, although values fill the store. Unless the cache is
// displaced, some of them are cache keys that other owners have no reason to evict yet, so a write could wait forever.
// The cache admits one request at a time instead, as long as its tombstones are being purged. It requires mu.
func (b *budget) squeezed() bool {
	if !b.isCache || b.memory == nil || !b.exhausted() {
		return false
	}
	values, tombstones := b.memory.usage()
	return values > b.memory.at(waitAt) && tombstones < b.memory.at(1)
}

// try is like wait, but reports false instead of waiting.
func (b *budget) try(r request) (decision, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) > 0 {
		return decision{}, false
	}
	return b.decide(r)
}

// wait blocks until the request is admitted or refused.
func (b *budget) wait(ctx context.Context, r request) decision {
	w := &waiter{request: r, done: make(chan decision, 1)}
	b.mu.Lock()
	b.waiting = append(b.waiting, w)
	b.admitWaiting()
	b.mu.Unlock()
	pace.Wake(b.pressure)
	b.memory.pressed()
	select {
	case d := <-w.done:
		return d
	case <-time.After(maxWait):
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.waiting, w)
	if i < 0 {
		return <-w.done
	}
	b.waiting = slices.Delete(b.waiting, i, i+1)
	b.admitWaiting()
	if r.program && (b.memory.above(waitAt, 0) || b.disk.delaysWrites()) {
		return decision{}
	}
	return decision{err: errTooSlow}
}

// admitWaiting requires mu.
func (b *budget) admitWaiting() {
	for len(b.waiting) > 0 {
		d, ok := b.decide(b.waiting[0].request)
		if !ok {
			return
		}
		b.waiting[0].done <- d
		b.waiting[0], b.waiting = nil, b.waiting[1:]
	}
}

func (b *budget) release(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reserved -= bytes
	b.admitWaiting()
}

// checkGrowth returns an error if the database cannot accept so many more bytes, and waiting would not help.
func (b *budget) checkGrowth(bytes int64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch limit := b.limit.Load(); {
	case !b.active.Load() || limit == 0:
		return nil
	case b.displaced(), !b.isCache && b.memory.above(waitAt, 0):
		return errCrowded
	case b.isCache && b.memory.above(rejectAt, 0) && !b.squeezed(), b.disk.delaysWrites():
		return errTooSlow
	case !b.isCache && b.exhausted() && b.used.Load()+max(bytes, headroom(limit)) > limit:
		return errNothingToEvict
	}
	return nil
}

// admitLargeValue delays a large value that a program has created, if an in-memory cache is far above its limit. The
// program has reserved only the size of its commands, so a burst of SETRANGEs could fill the store before the evictor
// runs. A key with a hash tag does not count until it is stored, because a transaction must not wait for itself.
func (b *budget) admitLargeValue(bytes int64, tagged bool) error {
	limit := b.limit.Load()
	if !b.isCache || b.memory == nil || !b.active.Load() || limit == 0 {
		return nil
	}
	if b.used.Load()+b.unstored.Load() > limit+b.memory.at(1) {
		return errTooSlow
	}
	if !tagged {
		b.unstored.Add(bytes)
	}
	return nil
}

// tight reports whether half of the headroom is used up. Evicting only then makes the batches of deletes large.
func (b *budget) tight() bool {
	limit := b.limit.Load()
	return b.used.Load() > limit-headroom(limit)/2
}

// grew wakes the evictor if it has work.
func (b *budget) grew() {
	b.unstored.Store(0)
	if b.active.Load() && b.tight() {
		pace.Wake(b.pressure)
	}
}

// excess returns how many bytes should be evicted now. The evictor calls it before each round.
func (b *budget) excess() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.evicting = false
	b.admitWaiting()
	limit := b.limit.Load()
	var forStore int64
	if b.isCache {
		forStore = b.memory.excess()
	}
	if !b.active.Load() || b.exhausted() || !b.tight() && len(b.waiting) == 0 && forStore <= 0 {
		return 0
	}
	var wanted int64
	for _, w := range b.waiting {
		if wanted > 0 && wanted+w.bytes > limit/8 {
			break
		}
		if w.program {
			wanted += min(w.bytes, limit/2)
		} else {
			wanted += w.bytes
		}
	}
	excess := max(b.used.Load()-(limit-max(headroom(limit), wanted)), forStore)
	b.evicting = excess > 0
	return excess
}
