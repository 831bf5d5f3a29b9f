package store

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/chordkv/chord/internal/base/platform"
)

const tempSuffix = ".tmp"

// replaceFile writes a file atomically and durably. After a power failure, the file has either its old or its new
// contents.
func replaceFile(name string, content []byte) error {
	// A file that was left behind would pass its permissions on.
	if info, err := os.Lstat(name + tempSuffix); err == nil && !info.IsDir() {
		_ = os.Remove(name + tempSuffix) // otherwise the next call fails
	}
	temp, err := platform.OpenFile(name+tempSuffix, os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = temp.Write(content)
	if err == nil {
		err = temp.Sync()
	}
	if err = errors.Join(err, temp.Close()); err == nil {
		err = platform.Rename(temp.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	return platform.SyncDir(filepath.Dir(name))
}
