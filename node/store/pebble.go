package store

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/node/kv"
)

// Pebble is a kv.Store on a local disk.
type Pebble struct {
	opts   PebbleOptions
	dir    string
	fs     *spaceFS
	damage damageFS // below fs
	db     *pebble.DB
	cache  cache
	space  *space
	syncs  syncs

	stripes [stripeCount]stripe
	unsynced
	broken atomic.Pointer[error] // why fatal storage error

	tree     treeState
	lost     lost
	promises promiseTable

	lifecycle
	counts
	logs
	salvageAfter time.Time // used by one goroutine
}

// lifecycle is the state that Close needs.
type lifecycle struct {
	stop     context.CancelFunc
	helpers  sync.WaitGroup
	closed   bool
	closedMu sync.Mutex
}

// unsynced is what was written to the log, and is not on the disk yet.
type unsynced struct {
	waiting   atomic.Int64 // records that are committed and not synced yet, with SyncAlways
	syncBegan atomic.Int64 // when the latest sync of the log did, or is to, in nanoseconds since 1970
	dirty     atomic.Bool  // something was committed since the last sync, with SyncInterval
}

// counts are what StoreStats and Metrics tell.
type counts struct {
	deleted      atomic.Int64 // tombstones
	deletedBytes atomic.Int64 // estimated size of the tombstones
	expiring     atomic.Int64 // records that expire
	corrupt      atomic.Int64
	treeErrors   atomic.Int64
	slowWrites   atomic.Int64
	stalls       atomic.Int64
}

// logs are for what may happen very often.
type logs struct {
	corruptLog zerolog.Logger // at most some lines a second
	slowLog    zerolog.Logger // at most a line in slowDisk
}

var _ kv.Store = (*Pebble)(nil)

// slowDisk is how long a write may wait for the disk without a line in the log.
const slowDisk = 5 * time.Second

// OpenPebble opens or creates a store in the directory dir, which must contain no other files. If the disk is too full
// to open the store, the error wraps kv.ErrStoreFull. Other errors wrap kv.ErrStore.
//
// A store created by an older release may lack the hash tree, which speeds up digests, or the index of tombstones and
// expiring records. OpenPebble builds any missing structure before it returns, which takes about one second for every
// few million records.
func OpenPebble(dir string, opts PebbleOptions) (*Pebble, error) {
	if err := opts.Validate(); err != nil {
		return nil, fmt.Errorf("%w: options: %w", kv.ErrStore, err)
	}
	p := &Pebble{opts: opts, dir: dir}
	p.tree.toSalvage = make(chan damage, 16) // Pebble may meet some while it opens
	p.syncs.slowed = make(chan struct{}, 1)
	p.corruptLog = opts.Log.Sample(&zerolog.BurstSampler{Burst: 5, Period: time.Second})
	p.slowLog = opts.Log.Sample(&zerolog.BurstSampler{Burst: 1, Period: slowDisk})
	inner := opts.FS
	if inner == nil {
		inner = newDiskFS(vfs.Default, max(1, runtime.GOMAXPROCS(0)/2))
	}
	p.space = newSpace(inner, dir, opts)
	p.damage.FS = inner
	p.fs = &spaceFS{FS: &p.damage, space: p.space}
	versions, records, _ := opts.cacheShares()
	if err := p.cache.open(versions, records); err != nil {
		return nil, storeError(fmt.Sprintf("allocate a cache of %d bytes", opts.CacheBytes), err)
	}
	if err := p.open(); err != nil {
		return nil, storeError(fmt.Sprintf("open %s", dir), errors.Join(err, p.cache.close()))
	}
	return p, nil
}

func (p *Pebble) open() error {
	if err := p.fs.MkdirAll(p.dir, 0o755); err != nil {
		return err
	}
	db, err := p.openDB()
	if err != nil {
		return err
	}
	p.db = db
	if err := p.space.opened(); err != nil {
		return errors.Join(err, db.Close())
	}
	if err := errors.Join(p.openPromises(), p.openLost(), p.openTree(), p.openIndex()); err != nil {
		return errors.Join(err, db.Close())
	}
	ctx, stop := context.WithCancel(context.Background())
	p.stop = stop
	p.helpers.Go(func() { p.maintainTree(ctx) })
	p.helpers.Go(func() { p.probeDisk(ctx) })
	p.helpers.Go(func() { p.reclaimAlways(ctx) })
	if p.opts.ScrubInterval > 0 {
		p.helpers.Go(func() { p.scrubAlways(ctx, p.opts.ScrubInterval) })
	}
	if p.opts.Sync == SyncInterval {
		p.helpers.Go(func() { p.syncEvery(ctx, p.opts.SyncEvery) })
	}
	return nil
}

// openDB opens the database. A new one is opened twice: its first log is of an old format, in which damage cannot be
// told from the end of the log, as Pebble begins it before the format of the database is the newest.
func (p *Pebble) openDB() (*pebble.DB, error) {
	found, err := pebble.Peek(p.dir, p.fs)
	if err != nil {
		return nil, err
	}
	if !found.Exists {
		db, err := pebble.Open(p.dir, p.pebbleOptions())
		if err != nil {
			return nil, err
		}
		if err := db.Close(); err != nil {
			return nil, err
		}
	}
	return pebble.Open(p.dir, p.pebbleOptions())
}

// syncEvery syncs the log at every interval in which something was written.
func (p *Pebble) syncEvery(ctx context.Context, interval time.Duration) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if p.dirty.Swap(false) {
				p.syncLog()
			}
		}
	}
}

// syncLog waits until everything that was committed before is synced.
func (p *Pebble) syncLog() {
	defer p.watchDisk().Stop()
	if err := p.db.LogData(nil, pebble.Sync); err != nil {
		p.fail(err)
	}
}

// watchDisk begins to wait for the disk; whoever does stops the timer when that is over. Pebble has a watch of its own,
// vfs.WithDiskHealthChecks, for which an idle process wakes up every two seconds for each file that it has open for
// writing.
func (p *Pebble) watchDisk() *time.Timer {
	return time.AfterFunc(slowDisk, func() {
		p.slowWrites.Add(1)
		p.slowLog.Warn().Str("dir", p.dir).Msgf("slow disk: a write has been blocked for %v", slowDisk)
	})
}

// fail marks the store as broken, for good, and reports it.
func (p *Pebble) fail(err error) {
	if !p.broken.CompareAndSwap(nil, &err) {
		return
	}
	p.opts.Log.WithLevel(zerolog.FatalLevel).Err(err).Str("dir", p.dir).Msg("fatal storage error")
	if p.opts.Fatal == nil {
		panic(fmt.Errorf("fatal storage error in %s: %w", p.dir, err))
	}
	p.opts.Fatal(err)
}

// usable returns the error of a store that is broken.
func (p *Pebble) usable() error {
	if err := p.broken.Load(); err != nil {
		return fmt.Errorf("%w: fatal error: %w", kv.ErrStore, *err)
	}
	return nil
}

// storeError wraps an error of Pebble or the file system. what is the step that failed, such as "open DIR".
func storeError(what string, err error) error {
	what = "cannot " + what
	switch {
	case errors.Is(err, kv.ErrStore), errors.Is(err, kv.ErrStoreFull), errors.Is(err, kv.ErrCorrupt):
		return fmt.Errorf("%s: %w", what, err)
	case isNoSpace(err):
		return fmt.Errorf("%w: %s: %w", kv.ErrStoreFull, what, err)
	case pebble.IsCorruptionError(err):
		return fmt.Errorf("%w: %s: %w", kv.ErrCorrupt, what, err)
	}
	return fmt.Errorf("%w: %s: %w", kv.ErrStore, what, err)
}

// Stats implements kv.Store.
func (p *Pebble) Stats() kv.StoreStats {
	return kv.StoreStats{
		Records: p.tree.root.count.Load(), Tombstones: max(p.deleted.Load(), 0), Expiring: max(p.expiring.Load(), 0),
		DiskBytes: int64(p.db.Metrics().DiskSpaceUsage()), FreeBytes: p.space.freeBytes(),
		TombstoneBytes: max(p.deletedBytes.Load(), 0),
	}
}

// Writable implements kv.Store.
func (p *Pebble) Writable() error {
	if err := p.usable(); err != nil {
		return err
	}
	return p.space.admit(0)
}

// Deletable implements kv.Store.
func (p *Pebble) Deletable() error {
	if err := p.usable(); err != nil {
		return err
	}
	return p.space.admitDrop()
}

// Close syncs pending writes and releases all resources. It is safe to call twice.
func (p *Pebble) Close() error {
	p.closedMu.Lock()
	defer p.closedMu.Unlock()
	if p.closed {
		return nil
	}
	p.closed = true
	p.stop()
	p.helpers.Wait()
	var err error
	if p.broken.Load() == nil && p.space.admit(0) == nil && p.tree.number.Load() != p.tree.saved.Load() {
		err = p.checkpoint()
	}
	p.space.close()
	if err = errors.Join(err, p.cache.close(), p.db.Close()); err != nil {
		return storeError("close "+p.dir, err)
	}
	return nil
}
