package host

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
	"github.com/chordkv/chord/internal/host/archive"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/node/store"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// A store is incomplete if it was salvaged, or if it replaces one that is gone. That loses nothing if the ring is still
// running, because the server joins as a new replica, and only a forced election continues without a quorum of the old
// ones. But a ring that is re-created from such a store, as that of a lone server is, must report a loss.

// incompleteName is the file with which store.Salvage marks its result.
const incompleteName = "incomplete"

// withRemedy adds the operator's choices to the error of a corrupt store.
func withRemedy(err error, records string) error {
	return fmt.Errorf(`%w; if other servers have its keys, move the directory %s elsewhere (or its contents, if it is a mount point) and restart this server, so that they can refill its store; `+
		`otherwise restore a backup, or leave the directory in place and keep the readable records with "chordd salvage %s"`, err, records, shell.Quote(records))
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

// checkLoneStore keeps a lone server from reporting all its keys as absent, for example while a disk is not mounted. A
// server with peers must start, because moving the store away is how an operator has it refilled.
func (c Config) checkLoneStore(dir *store.Dir) error {
	missing, err := isStoreMissing(dir)
	if err != nil || !missing || len(dir.Peers()) > 0 {
		return err
	}
	consent := filepath.Join(c.Data, startEmptyName)
	if _, err := os.Stat(consent); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fmt.Errorf("the store %s is missing or empty, and this server knows of no other server that could refill it; "+
		"mount its disk, put the directory back, or restore a backup; to start without the keys, create the file %s", dir.RecordsPath(), consent)
}

// noteMissingStore marks a missing store as incomplete.
func (d *data) noteMissingStore() error {
	if missing, err := isStoreMissing(d.dir); !missing {
		return err
	}
	records := d.dir.RecordsPath()
	if err := os.MkdirAll(records, 0o755); err != nil {
		return err
	}
	return d.keep(filepath.Join(filepath.Base(records), incompleteName), nil)
}

// provesStore reports whether a file makes the store either open with its data, or refuse to open. Beside other files,
// such as the lost+found of a new disk, an empty store is created.
func provesStore(file fs.DirEntry) bool {
	name := file.Name()
	return strings.HasPrefix(name, "marker.manifest.") || strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".log") || name == "synced"
}

// setSalvagedAside implements node.Legacy.Rejoining. A salvaged store has no promises, so every election prefers the
// records of another replica, however outdated, and none can tell that this store has the only copy of a write.
//
// Not even a peer replays the records, because they can include deleted keys.
func (m *member) setSalvagedAside(ctx context.Context) error {
	m.log.Info().Msg("setting the salvaged records aside before joining the ring")
	added, err := m.data.aside.Add(ctx, m.data.records, ring.FullArc())
	if err != nil {
		return fmt.Errorf("set the salvaged records aside: %w; fix the cause and restart this server, or move the directory %s elsewhere to join without them",
			err, m.data.dir.RecordsPath())
	}
	if added > 0 {
		m.log.Warn().Int("records", added).Msg(`the ring does not use the salvaged records, so they were set aside; "chord doctor" shows how to export or discard them`)
	}
	return nil
}

func isIncomplete(store string) bool {
	_, err := os.Stat(filepath.Join(store, incompleteName))
	return !errors.Is(err, fs.ErrNotExist)
}

func clearIncomplete(store string) error { return removeMarker(store, incompleteName) }

// removeMarker durably deletes a file, if it exists.
func removeMarker(dir, name string) error {
	err := os.Remove(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, platform.SyncDir(dir))
}

// reportIncomplete records a loss for each incomplete store, once the server knows its ring. No other server has the
// records that were set aside, so their stores always count.
func (e *env) reportIncomplete(d *data) {
	if _, member := e.local.Cluster(); !member || d.dir == nil {
		return
	}
	for _, store := range append(archive.Directories(e.cfg.Data), d.dir.RecordsPath()) {
		if !isIncomplete(store) {
			continue
		}
		e.log.Error().Str("dir", store).Msg("the ring continues with a store that was salvaged or missing, so any key may have lost writes")
		// Package doctor tells this entry from an election by the fields that it leaves empty.
		e.losses.Add(&chordv1.ForcedElection{AtMs: time.Now().UnixMilli(), Share: 1, Damaged: []string{e.local.Addr}})
		err := e.losses.Flush()
		if err == nil {
			err = clearIncomplete(store)
		}
		if err != nil { // the next start reports the loss again
			e.log.Error().Err(err).Msg("cannot write to the data directory")
		}
	}
}
