package datadir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/host/archive"
	"github.com/chordkv/chord/internal/host/faults"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// minDiskBytes is the smallest disk for a new data directory. The ballast file takes 32 MiB, the logs up to 15 MiB, and
// a store that was full needs 80 MiB free to accept writes again. That leaves about 32 MiB for records.
const minDiskBytes = 160 << 20

// Settings says which directory Open opens, and how.
type Settings struct {
	Path     string
	InMemory *store.Capacity // if set, the server has no directory, and its records share this limit

	ID     ring.ServerID // for a server that has none yet
	VNodes int

	StartOver      bool // move the existing records away
	HasSeeds       bool // the server has --join
	PeerToPeer     bool
	HoldDataFormat int

	Sync      string                     // see store.ParseSyncMode
	TuneStore func(*store.PebbleOptions) // sets the remaining options of the store

	// CheckSecrets refuses a server that cannot get the secrets of its ring. It must change nothing.
	CheckSecrets func(*store.Dir) error

	Log zerolog.Logger
}

// Dir is what a server keeps: its records, and on disk also its identity and what it knows about its ring. For an
// in-memory server, the methods that save something do nothing.
type Dir struct {
	Identity node.Identity
	Records  node.Store
	Aside    *setaside.Archive // the records that were set aside or written offline

	path     string
	dir      *store.Dir // nil in memory
	failed   chan error
	log      zerolog.Logger
	throttle telemetry.Throttle

	restoredWith    atomic.Pointer[[]string] // if set, replaces the peers that a backup names; see backup.go
	identityDeleted atomic.Bool              // chord.json is gone, and WatchIdentity cannot rewrite it
	savingAddresses sync.Mutex
}

// Open opens the directory and its store. If it refuses a directory, it has changed nothing.
func Open(ctx context.Context, s Settings) (_ *Dir, err error) {
	d := &Dir{path: s.Path, log: s.Log, failed: make(chan error, 1)}
	defer func() {
		if err != nil {
			err = errors.Join(err, d.Close())
		}
	}()
	if s.InMemory != nil {
		d.Identity, d.Records = node.Identity{Process: s.ID, VNodes: s.VNodes, Incarnation: 1}, store.NewMemoryIn(s.InMemory)
		d.Aside, err = setaside.Open(archive.InMemory(s.InMemory))
		return d, err
	}
	if err := checkNotDuplicate(s.Path); err != nil {
		return nil, err
	}
	sync, err := store.ParseSyncMode(s.Sync)
	if err != nil {
		return nil, err
	}
	opts := store.DirOptions{VNodes: s.VNodes, Random: bytes.NewReader(s.ID[:]), Now: time.Now, MinDiskBytes: minDiskBytes}
	if !s.StartOver {
		opts.Check = s.check
	}
	if d.dir, err = s.openDirectory(ctx, opts); err != nil {
		return nil, err
	}
	d.Identity = d.dir.Identity()
	if err := d.recallRestored(s.HasSeeds); err != nil {
		return nil, fmt.Errorf("check whether the data directory was restored: %w", err)
	}
	if s.StartOver {
		if err := d.moveRecordsAway(); err != nil {
			return nil, fmt.Errorf("move the old records to a separate directory: %w", err)
		}
	}
	if err := d.openStore(sync, s.TuneStore); err != nil {
		return nil, err
	}
	if !s.PeerToPeer {
		err = d.forgetAdoption()
	}
	return d, err
}

func (d *Dir) moveRecordsAway() error {
	_, hadOfflineWrites := archive.OfflineWrites(d.path)
	path, err := d.dir.SetAside(time.Now())
	if err != nil {
		return err
	}
	if err := archive.MovePending(d.path, path); err != nil {
		return err
	}
	d.log.Warn().Str("records", path).Msg("starting with an empty store, which the other servers will refill; the old records were moved to a separate directory, which can be deleted")
	if moved, _ := archive.OfflineWrites(path); hadOfflineWrites {
		d.log.Warn().Str("dir", moved).Msg("that directory also has the only copy of this peer's offline writes, which were meant for the former ring; " +
			"to replay them into this ring, stop the server, and move them back into the data directory")
	}
	return nil
}

func (d *Dir) openStore(sync store.SyncMode, tune func(*store.PebbleOptions)) error {
	if err := d.noteMissingStore(); err != nil {
		return fmt.Errorf("check whether the store is missing: %w", err)
	}
	opts := store.DefaultPebbleOptions()
	opts.Sync, opts.FS, opts.Log = sync, faults.Disk(), d.log.With().Str("part", "store").Logger()
	opts.BeforeReceipts = d.dir.AllowReceipts
	opts.BeforeRedo = func() error { return d.dir.RaiseFormat(0) }
	opts.Fatal = func(err error) {
		select {
		case d.failed <- err:
		default: // the first error stops the server
		}
	}
	tune(&opts)
	records, err := store.OpenPebble(d.dir.RecordsPath(), opts)
	if errors.Is(err, node.ErrCorrupt) {
		err = WithRemedy(err, d.dir.RecordsPath())
	}
	if err != nil {
		return err
	}
	d.Records = records
	if err := removeMarker(d.path, startEmptyName); err != nil { // it must not cover a later loss
		return err
	}
	if d.Aside, err = setaside.Open(archive.OnDisk(d.path)); err != nil {
		d.log.Error().Err(err).Msg(`cannot open the records that were set aside or written offline; "chord recover --discard-set-aside" deletes only the former`)
	}
	return nil
}

// OnDisk reports whether the server has a data directory.
func (d *Dir) OnDisk() bool { return d.dir != nil }

// Path returns the path of the directory.
func (d *Dir) Path() string { return d.path }

// Failed receives the fatal error of the store.
func (d *Dir) Failed() <-chan error { return d.failed }

// Pebble returns the store if it is on disk, else nil.
func (d *Dir) Pebble() *store.Pebble {
	records, _ := d.Records.(*store.Pebble)
	return records
}

// Keep writes a file of the data directory. In memory nothing is kept.
func (d *Dir) Keep(name string, text []byte) error {
	if d.dir == nil {
		return nil
	}
	return d.dir.Keep(name, text)
}

// SetServerID replaces a provisional server ID.
func (d *Dir) SetServerID(id ring.ServerID) error {
	if d.dir != nil {
		if err := d.dir.SetServerID(id); err != nil {
			return fmt.Errorf("cannot save the server ID: %w", err)
		}
	}
	d.Identity.Process = id
	return nil
}

// Recall tells the protocol what an earlier run has noted: where keys lie, whom it knew, and up to when it has given
// versions.
func (d *Dir) Recall(core *node.Process) {
	if d.dir == nil {
		core.SetPlacement(ring.Unplaced)
		return
	}
	placement := ring.Unplaced
	if _, ok := d.dir.Cluster(); ok {
		placement = d.dir.Placement()
	}
	core.SetPlacement(placement)
	core.Recall(d.Peers())
	core.RecallClock(d.dir.Clock(), d.dir.NoteClock)
}

// EndClock saves the last version that a stopped core has assigned.
func (d *Dir) EndClock(core *node.Process) {
	if d.dir != nil {
		_ = d.dir.EndClock(core.GaveUpTo()) // else the first write of the next run waits for a moment
	}
}

// Close closes the store, and unlocks the directory.
func (d *Dir) Close() error {
	var errs []error
	if d.Records != nil {
		errs = append(errs, d.Records.Close())
	}
	if d.Aside != nil {
		errs = append(errs, d.Aside.Close())
	}
	if d.dir != nil {
		errs = append(errs, d.dir.Close())
	}
	return errors.Join(errs...)
}

// check reads the files whose damage keeps a server from starting. It runs before the first write to the data
// directory, so that a refusal changes nothing, however often a supervisor restarts the server.
func (s Settings) check(dir *store.Dir) error {
	if _, _, err := dir.Founders(); err != nil {
		return err
	}
	if _, _, err := restoreFile.read(s.Path); err != nil {
		return withRestoreRemedy(err)
	}
	if _, err := os.ReadFile(filepath.Join(s.Path, restoredName)); platform.IsIOError(err) {
		return fmt.Errorf("%w; you can delete it, unless the ring that was backed up is still running; in that case, restore the backup again", err)
	}
	if err := s.CheckSecrets(dir); err != nil {
		return err
	}
	if err := s.checkAdoptedSettings(); err != nil {
		return err
	}
	if err := s.checkLoneStore(dir); err != nil {
		return err
	}
	err := dir.VerifyRecords()
	if errors.Is(err, node.ErrCorrupt) {
		return WithRemedy(err, dir.RecordsPath())
	}
	return err
}

// checkLoneStore keeps a lone server from reporting all its keys as absent, for example while a disk is not mounted. A
// server with peers must start, because moving the store away is how an operator has it refilled.
func (s Settings) checkLoneStore(dir *store.Dir) error {
	missing, err := isStoreMissing(dir)
	if err != nil || !missing || len(dir.Peers()) > 0 {
		return err
	}
	consent := filepath.Join(s.Path, startEmptyName)
	if _, err := os.Stat(consent); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fmt.Errorf("the store %s is missing or empty, and this server knows of no other server that could refill it; "+
		"mount its disk, put the directory back, or restore a backup; to start without the keys, create the file %s", dir.RecordsPath(), consent)
}

// startEmptyName is the file with which an operator lets a lone server start once without its store.
const startEmptyName = "start-empty"

// isStoreMissing reports whether the store is gone although the server belongs to a ring.
func isStoreMissing(dir *store.Dir) (bool, error) {
	files, err := os.ReadDir(dir.RecordsPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	_, member := dir.Cluster()
	return member && !slices.ContainsFunc(files, provesStore), nil
}

// provesStore reports whether a file makes the store either open with its data, or refuse to open. Beside other files,
// such as the lost+found of a new disk, an empty store is created.
func provesStore(file fs.DirEntry) bool {
	name := file.Name()
	return strings.HasPrefix(name, "marker.manifest.") || strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".log") || name == "synced"
}

// WithRemedy adds the operator's choices to the error of a corrupt store.
func WithRemedy(err error, records string) error {
	return fmt.Errorf(`%w; if other servers have its keys, move the directory %s elsewhere (or its contents, if it is a mount point) and restart this server, so that they can refill its store; `+
		`otherwise restore a backup, or leave the directory in place and keep the readable records with "chordd salvage %s"`, err, records, shell.Quote(records))
}

const identityCheckInterval = 2 * time.Second

func (d *Dir) identityPath() string { return filepath.Join(d.path, "chord.json") }

func isDeleted(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// WatchIdentity rewrites a deleted chord.json from memory, because the server could not restart without that file.
func (d *Dir) WatchIdentity(ctx context.Context) {
	for range pace.Every(ctx, identityCheckInterval) {
		err := d.rewriteDeletedIdentity()
		d.identityDeleted.Store(err != nil)
		if err != nil {
			d.throttle.Do("identity", func() { d.log.Error().Err(err).Msg("cannot replace the deleted identity file; retrying") })
		}
	}
}

func (d *Dir) rewriteDeletedIdentity() error {
	// Without its store, the server is about to exit, and an operator may be emptying the directory.
	if !isDeleted(d.identityPath()) || isDeleted(d.dir.RecordsPath()) {
		return nil
	}
	if err := d.dir.Touch(time.Now(), node.Contact{}); err != nil {
		return err
	}
	d.log.Error().Str("file", d.identityPath()).
		Msg("another program has deleted the identity file; it was rewritten from memory; keep cleanup jobs away from the data directory")
	return nil
}

// DeletedFiles returns a trouble if the server lacks files that its next start needs.
func (d *Dir) DeletedFiles(records contract.DiskStore) []*chordv1.Trouble {
	paths := records.DeletedTables()
	if d.identityDeleted.Load() {
		paths = append(paths, d.identityPath())
	}
	if len(paths) == 0 {
		return nil
	}
	now := time.Now().UnixMilli()
	return []*chordv1.Trouble{{Kind: doctor.DeletedTrouble, Text: paths[0], Count: uint32(len(paths)), FirstMs: now, LastMs: now}}
}
