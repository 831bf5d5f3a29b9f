package resp

import (
	"context"
	"errors"

	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// A command that lists keys is short, but causes work in proportion to the data. The commands of all clients therefore
// share a fixed number of scans, and wait for them in order of arrival. A waiting command has started no goroutine and
// no RPC. The ring's client limits the reads and listings of the scans that do run.
//
// Two kinds of scans have limits of their own, and do not wait here. Flushes run one at a time (door.Keys.Clear). The
// scripts of a single-shard database do too, and the scans in this queue may be waiting for such a script.

const (
	// maxRingWalks limits the commands that scan all parts of the ring at once.
	maxRingWalks = 4
	// maxScans leaves room beside those commands, so that a page of SCAN does not wait for a crowd of KEYS.
	maxScans = maxRingWalks*parts + 32
)

const errScansBusy = redis.Error("UNAVAILABLE the server is overloaded: too many commands are listing or counting keys; retry later")

// scanQueue is a semaphore with a limited waiting time.
type scanQueue struct{ slots *semaphore.Weighted }

func newScanQueue(slots int64) scanQueue { return scanQueue{semaphore.NewWeighted(slots)} }

// enter waits for a slot. Unless it fails, the caller must call leave.
//
// The one client that has priority for memory needs no slot, because the scans in the slots may be waiting for it to
// release that memory.
func (q scanQueue) enter(ctx context.Context) (leave func(), err error) {
	if quota.From(ctx).HasPriority() {
		return func() {}, nil
	}
	waiting, cancel := context.WithTimeoutCause(ctx, load.ScanWait(scanTimeout), errScansBusy)
	defer cancel()
	if err := q.slots.Acquire(waiting, 1); err != nil {
		return nil, context.Cause(waiting)
	}
	return func() { q.slots.Release(1) }, nil
}

// scan scans a key range when its turn has come. A callback can end the scan with errEnough.
func (d *Door) scan(ctx context.Context, arc ring.Arc, opts rpc.ScanOptions, fn func(node.Record) error) error {
	leave, err := d.scans.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	err = d.keys.Scan(ctx, arc, node.Cursor{}, opts, fn)
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}
