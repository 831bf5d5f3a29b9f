package host

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/host/archive"
	"github.com/chordkv/chord/internal/host/faults"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// minDiskBytes is the smallest disk for a new data directory. The ballast file takes 32 MiB, the logs up to 15 MiB, and
// a store that was full needs 80 MiB free to accept writes again. That leaves about 32 MiB for records.
const minDiskBytes = 160 << 20

// data is what a process keeps: its records, and on disk also who it is and whom it knows.
type data struct {
	dir     *store.Dir // nil in memory
	records node.Store
	aside   *setaside.Archive
	user    *atomic.Pointer[env] // the server that a fatal error of the store stops

	restoredWith *atomic.Pointer[[]string] // if set, replaces the peers that a backup names; see restored.go
}

// open opens the store and returns who the process is. If it starts over, the records that are there are moved away.
func (d *data) open(ctx context.Context, e *env, over bool) (node.Identity, error) {
	d.user = new(atomic.Pointer[env])
	d.user.Store(e)
	d.restoredWith = new(atomic.Pointer[[]string])
	id := cmp.Or(e.options.id, randomID())
	if e.cfg.Store == StoreMemory {
		identity := node.Identity{Process: id, VNodes: e.cfg.VNodes, Incarnation: 1}
		if e.options.capacity == nil {
			e.options.capacity = e.cfg.capacity()
		}
		d.records = store.NewMemoryIn(e.options.capacity)
		var err error
		d.aside, err = setaside.Open(archive.InMemory(e.options.capacity))
		return identity, err
	}
	sync, err := store.ParseSyncMode(e.cfg.Sync)
	if err != nil {
		return node.Identity{}, err
	}
	dirOpts := store.DirOptions{VNodes: e.cfg.VNodes, Random: bytes.NewReader(id[:]), Now: time.Now, MinDiskBytes: minDiskBytes}
	if !over {
		dirOpts.Check = e.cfg.checkData
	}
	d.dir, err = e.openDirectory(ctx, dirOpts)
	if err != nil {
		return node.Identity{}, err
	}
	if err := d.recallRestore(&e.cfg); err != nil {
		return node.Identity{}, fmt.Errorf("check whether the data directory was restored: %w", err)
	}
	if over {
		_, hadOfflineWrites := archive.OfflineWrites(e.cfg.Data)
		path, err := d.dir.SetAside(time.Now())
		if err == nil {
			err = archive.MovePending(e.cfg.Data, path)
		}
		if err != nil {
			return node.Identity{}, fmt.Errorf("move the old records to a separate directory: %w", err)
		}
		e.log.Warn().Str("records", path).Msg("starting with an empty store, which the other servers will refill; the old records were moved to a separate directory, which can be deleted")
		if moved, _ := archive.OfflineWrites(path); hadOfflineWrites {
			e.log.Warn().Str("dir", moved).Msg("that directory also has the only copy of this peer's offline writes, which were meant for the former ring; " +
				"to replay them into this ring, stop the server, and move them back into the data directory")
		}
	}
	if err := d.noteMissingStore(); err != nil {
		return node.Identity{}, fmt.Errorf("check whether the store is missing: %w", err)
	}
	opts := store.DefaultPebbleOptions()
	opts.ScrubInterval, opts.CacheBytes = e.cfg.ScrubEvery, int64(e.cfg.CacheBytes)
	opts.MemTableBytes, opts.OpenTables = int64(e.budget.memTable), e.budget.tables
	opts.Sync = sync
	opts.Log = e.log.With().Str("part", "store").Logger()
	opts.Fatal, opts.BeforeReceipts = func(err error) { d.user.Load().fail(err) }, d.dir.AllowReceipts
	opts.BeforeRedo = func() error { return d.dir.RaiseFormat(0) }
	opts.FS = faults.Disk()
	if e.options.TuneStore != nil {
		e.options.TuneStore(&opts)
	}
	records, err := store.OpenPebble(d.dir.RecordsPath(), opts)
	if errors.Is(err, node.ErrCorrupt) {
		err = withRemedy(err, d.dir.RecordsPath())
	}
	if err != nil {
		return node.Identity{}, err
	}
	d.records = records
	if err := removeMarker(e.cfg.Data, startEmptyName); err != nil { // it must not cover a later loss
		return node.Identity{}, err
	}
	if d.aside, err = setaside.Open(archive.OnDisk(e.cfg.Data)); err != nil {
		e.log.Error().Err(err).Msg(`cannot open the records that were set aside or written offline; "chord recover --discard-set-aside" deletes only the former`)
	}
	return d.dir.Identity(), nil
}

// onDisk returns the store if it is on disk, else nil.
func (d *data) onDisk() *store.Pebble {
	records, _ := d.records.(*store.Pebble)
	return records
}

// backup copies the records to a new directory.
func (d *data) backup(_ context.Context, to string) error {
	return d.dir.Backup(d.onDisk(), to, time.Now())
}

// peers returns the addresses of other processes that an earlier run has noted, or this one.
func (d *data) peers() []string {
	if d.dir == nil {
		return nil
	}
	if founders := d.restoredWith.Load(); founders != nil {
		return *founders
	}
	return d.dir.Peers()
}

// keep writes a file of the data directory. In memory nothing is kept.
func (d *data) keep(name string, text []byte) error {
	if d.dir == nil {
		return nil
	}
	return d.dir.Keep(name, text)
}

// recall tells the protocol what an earlier run has noted: where keys lie, whom it knew, and up to when it has given
// versions.
func (d *data) recall(core *node.Process) {
	if d.dir == nil {
		core.SetPlacement(ring.Unplaced)
		return
	}
	placement := ring.Unplaced
	if _, ok := d.dir.Cluster(); ok {
		placement = d.dir.Placement()
	}
	core.SetPlacement(placement)
	core.Recall(d.peers())
	core.RecallClock(d.dir.Clock(), d.dir.NoteClock)
}

// close closes what is open. core, which has ended, is nil if there has not been any.
func (d *data) close(core *node.Process) error {
	var errs []error
	if d.records != nil {
		errs = append(errs, d.records.Close())
	}
	if d.aside != nil {
		errs = append(errs, d.aside.Close())
	}
	if d.dir != nil {
		if core != nil {
			_ = d.dir.EndClock(core.GaveUpTo()) // else the first write of the next run waits for a moment
		}
		errs = append(errs, d.dir.Close())
	}
	return errors.Join(errs...)
}
