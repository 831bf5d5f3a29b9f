package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/host/archive"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// A backup contains the addresses of the ring that it was taken from. If that ring is still running, a restored server
// that contacts it takes the place of its original at the original's next restart. A restored server that has --join
// therefore ignores those addresses. It needs them only to tell whether all backups are present.

const (
	// copiedName is the file with which package store marks a backup's records. Opening the store removes it.
	copiedName = "copied"
	// restoredName is the file that marks a restored data directory until its server has entered a ring. It lists the
	// servers with which this one has agreed to re-create the ring.
	restoredName = "restored"
)

// Backup copies the records to a new directory.
func (d *Dir) Backup(to string) error { return d.dir.Backup(d.Pebble(), to, time.Now()) }

// recallRestored finds out whether the server was restored, and has not entered a ring since. The store must not be open
// yet.
func (d *Dir) recallRestored(hasSeeds bool) error {
	_, err := os.Stat(filepath.Join(d.dir.RecordsPath(), copiedName))
	if err == nil {
		err = d.Keep(restoredName, nil)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text, err := os.ReadFile(filepath.Join(d.path, restoredName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if hasSeeds {
		d.restoredWith.Store(new(strings.Fields(string(text))))
	}
	return err
}

// AvoidsOldRing tells the node.Joiner not to contact the addresses in node.Legacy.Peers.
func (d *Dir) AvoidsOldRing() bool { return d.restoredWith.Load() != nil }

// noteFounders implements node.Legacy.Note.
func (d *Dir) noteFounders(addrs []string) error {
	if !d.AvoidsOldRing() {
		return d.writePeers(addrs)
	}
	d.restoredWith.Store(&addrs)
	return d.Keep(restoredName, []byte(strings.Join(addrs, "\n")))
}

// endRestore replaces the addresses from a backup, when the server enters a ring.
func (d *Dir) endRestore() error {
	if founders := d.restoredWith.Load(); founders != nil {
		if err := d.writePeers(*founders); err != nil {
			return err
		}
		d.restoredWith.Store(nil)
	}
	if err := os.Remove(filepath.Join(d.path, restoredName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// recallBackup tells the Joiner what the store, which is a copy, knows about the ring that it was copied from.
func (d *Dir) recallBackup(legacy *node.Legacy) (err error) {
	records := d.Pebble()
	legacy.WasAt = records.WasAt(d.dir.Identity())
	incomplete := isIncomplete(d.dir.RecordsPath())
	if incomplete && legacy.WasAt == "" { // a salvage keeps no promises
		legacy.WasAt = d.FormerAddr()
	}
	if incomplete && records.Stats().Records > 0 {
		legacy.Rejoining = d.setSalvagedAside
	}
	if d.dir.Placement() != ring.BySlot { // no other placement keeps linked records in one key range
		return nil
	}
	legacy.Linked, legacy.Confirmed = linked, records.Confirmed()
	legacy.Merged = func(arcs []ring.Arc) {
		if incomplete && len(d.Peers()) == 0 { // nothing was merged, and the loss is logged with the incomplete store
			return
		}
		d.log.Warn().Int("ranges", len(arcs)).Msg(`some key ranges were merged from several backups, because the server that owned them has no usable, ` +
			`up-to-date backup; when the ring is up, run "chord doctor --collections" to find corrupt Redis collections`)
	}
	legacy.Followed, err = records.Followed()
	return err
}

// linked implements node.Legacy.Linked for a ring that places keys by slot. Transactions link the keys of a hash tag
// and its journal, and a large collection links its head and its pages.
//
// The blocks of a large value and the pages of a scattered collection are spread over all key ranges, so the newest
// version of each record gives them the best chance of being complete.
func linked(r *node.Record) bool {
	if r.Manifest || collection.Scattered(r) {
		return false
	}
	_, head := r.Pages()
	kind := keyspace.KindOf(r.Key)
	tagged := len(ring.Tag(r.Key)) < len(r.Key)
	return head || tagged && (kind == keyspace.User || kind == keyspace.Page || kind == keyspace.Journal)
}

// A store is incomplete if it was salvaged, or if it replaces one that is gone. That loses nothing if the ring is still
// running, because the server joins as a new replica, and only a forced election continues without a quorum of the old
// ones. But a ring that is re-created from such a store, as that of a lone server is, must report a loss.

// incompleteName is the file with which store.Salvage marks its result.
const incompleteName = "incomplete"

// noteMissingStore marks a missing store as incomplete.
func (d *Dir) noteMissingStore() error {
	if missing, err := isStoreMissing(d.dir); !missing {
		return err
	}
	records := d.dir.RecordsPath()
	if err := os.MkdirAll(records, 0o755); err != nil {
		return err
	}
	return d.Keep(filepath.Join(filepath.Base(records), incompleteName), nil)
}

// setSalvagedAside implements node.Legacy.Rejoining. A salvaged store has no promises, so every election prefers the
// records of another replica, however outdated, and none can tell that this store has the only copy of a write.
//
// Not even a peer replays the records, because they can include deleted keys.
func (d *Dir) setSalvagedAside(ctx context.Context) error {
	d.log.Info().Msg("setting the salvaged records aside before joining the ring")
	added, err := d.Aside.Add(ctx, d.Records, ring.FullArc())
	if err != nil {
		return fmt.Errorf("set the salvaged records aside: %w; fix the cause and restart this server, or move the directory %s elsewhere to join without them",
			err, d.dir.RecordsPath())
	}
	if added > 0 {
		d.log.Warn().Int("records", added).Msg(`the ring does not use the salvaged records, so they were set aside; "chord doctor" shows how to export or discard them`)
	}
	return nil
}

func isIncomplete(store string) bool {
	_, err := os.Stat(filepath.Join(store, incompleteName))
	return !errors.Is(err, fs.ErrNotExist)
}

// IncompleteStores returns the paths of the incomplete stores. No other server has the records that were set aside, so
// their stores always count.
func (d *Dir) IncompleteStores() []string {
	if d.dir == nil {
		return nil
	}
	stores := append(archive.Directories(d.path), d.dir.RecordsPath())
	return slices.DeleteFunc(stores, func(store string) bool { return !isIncomplete(store) })
}

// ClearIncomplete removes the mark of an incomplete store.
func ClearIncomplete(store string) error { return removeMarker(store, incompleteName) }

// removeMarker durably deletes a file, if it exists.
func removeMarker(dir, name string) error {
	err := os.Remove(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, platform.SyncDir(dir))
}
