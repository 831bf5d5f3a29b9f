package store

import (
	"errors"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node/kv"
)

// failuresEnd is the time without a failure that ends a series of failures.
const failuresEnd = 5 * time.Minute

// failures counts the errors of background work and of table reads. Retries and other replicas hide those errors from
// clients, so only the log would show that a disk is failing.
type failures struct {
	mu     sync.Mutex
	series contract.Failures
}

// isFailure excludes corruption and a full disk, which the store reports in other ways. It also excludes a canceled
// compaction, which only had to yield to an ingestion or a salvage.
func isFailure(err error) bool {
	full := isNoSpace(err) || errors.Is(err, kv.ErrStoreFull)
	return err != nil && !full && !isCorrupt(err) && !errors.Is(err, pebble.ErrCancelledCompaction)
}

// note counts err if it is a failure.
func (f *failures) note(err error) {
	if !isFailure(err) {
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

// DiskFailures implements contract.DiskStore.
func (p fullPebble) DiskFailures() contract.Failures {
	f := &p.damage.failures
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.series.Last) >= failuresEnd {
		return contract.Failures{}
	}
	return f.series
}
