package host

import (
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
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A store is incomplete if it was salvaged, or if it replaces one that is gone. That loses nothing if the ring is still
// running, because the server joins as a new replica, and only a forced election continues without a quorum of the old
// ones. But a ring that is re-created from such a store, as that of a lone server is, must report a loss.

// incompleteName is the file with which store.Salvage marks its result.
const incompleteName = "incomplete"

// withRemedy adds the operator's choices to the error of a corrupt store.
func withRemedy(err error, records string) error {
	return fmt.Errorf(`%w; move the directory %s elsewhere (or its contents, if it is a mount point) and restart this server, so that the other servers can refill its store; `+
		`if they do not have its keys, restore a backup, or keep the readable records with "chordd salvage %s"`, err, records, shell.Quote(records))
}

// noteMissingStore marks the store as incomplete if it is gone although the server belongs to a ring.
func (d *data) noteMissingStore() error {
	records := d.dir.RecordsPath()
	files, err := os.ReadDir(records)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, member := d.dir.Cluster(); !member || slices.ContainsFunc(files, provesStore) {
		return nil
	}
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

func clearIncomplete(store string) error {
	err := os.Remove(filepath.Join(store, incompleteName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, platform.SyncDir(store))
}

// reportIncomplete records a loss for each incomplete store, once the server knows its ring. No other server has the
// records that were set aside, so their stores always count.
func (e *env) reportIncomplete(d *data) {
	if _, member := e.local.Cluster(); !member || d.dir == nil {
		return
	}
	for _, store := range append(archive.Directories(e.cfg.Data), d.dir.RecordsPath()) {
		if _, err := os.Stat(filepath.Join(store, incompleteName)); errors.Is(err, fs.ErrNotExist) {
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
