package host

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/chordkv/chord/internal/base/platform"
)

// lockName is the file that a server locks while it uses its data directory.
const lockName = "lock"

// EmptyIfLeft deletes the contents of a data directory, except for the file keep, if its server has handed off all data
// and left the ring. The marker of the departure is deleted last, so another call completes an interrupted one.
func EmptyIfLeft(path, keep string) (emptied bool, err error) {
	marker := filepath.Join(path, leftName)
	if _, err := os.Stat(marker); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	lock, err := os.OpenFile(filepath.Join(path, lockName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return false, err
	}
	defer lock.Close()
	if err := platform.Lock(lock, platform.Exclusive); err != nil {
		return false, fmt.Errorf("%s is in use by another process: %w", path, err)
	}
	dir, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	if err != nil {
		return false, err
	}
	for _, name := range names {
		if slices.Contains([]string{leftName, lockName, keep}, name) || platform.IsSystemFile(name) {
			continue
		}
		if err := os.RemoveAll(filepath.Join(path, name)); err != nil {
			return false, err
		}
	}
	if err := platform.SyncDir(path); err != nil {
		return false, err
	}
	if err := os.Remove(marker); err != nil {
		return false, err
	}
	return true, platform.SyncDir(path)
}
