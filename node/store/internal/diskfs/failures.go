package diskfs

import (
	"errors"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store/internal/pebblefile"
)

// failuresEnd is the time without a failure that ends a series of failures.
const failuresEnd = 5 * time.Minute

// failures counts the errors of background work and of table reads. Retries and other replicas hide those errors from
// clients, so only the log would show that a disk is failing.
type failures struct {
	mu     sync.Mutex
	series contract.Failures
}

// IsFailure excludes corruption and a full disk, which the store reports in other ways. It also excludes a canceled
// compaction, which only had to yield to an ingestion or a salvage.
func IsFailure(err error) bool {
	full := IsNoSpace(err) || errors.Is(err, kv.ErrStoreFull)
	return err != nil && !full && !pebblefile.IsCorrupt(err) && !errors.Is(err, pebble.ErrCancelledCompaction)
}

// note counts err if it is a failure.
func (f *failures) note(err error) {
	if !IsFailure(err) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if now.Sub(f.series.Last) >= failuresEnd {
		f.series = contract.Failures{First: now}
	}
	f.series.Count, f.series.Last, f.series.Err = f.series.Count+1, now, err
}

// current returns the series of failures, unless it has ended.
func (f *failures) current() contract.Failures {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.series.Last) >= failuresEnd {
		return contract.Failures{}
	}
	return f.series
}
