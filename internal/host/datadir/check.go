package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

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
