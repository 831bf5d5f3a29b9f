package store

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
)

// A salvage exchanges the files within the store's directory, because that directory may be a mount point or a link to
// another disk. These subdirectories record its progress. While one of them exists, the store refuses to open.
const (
	rebuiltName  = "salvage-rebuilt"  // the new store, while the original files move out
	incomingName = "salvage-incoming" // the same directory, while its files move in
	originalName = "salvage-original" // the original files, until the last step
)

func isSwapDir(name string) bool {
	return name == rebuiltName || name == incomingName || name == originalName
}

// swap replaces the files of a corrupt store with those of the rebuilt store.
type swap struct {
	dir    string
	rename func(from, to string) error
}

func (s swap) path(name string) string { return filepath.Join(s.dir, name) }

// finish takes the remaining steps, and returns the directory of the original files.
func (s swap) finish() (original string, err error) {
	if err := s.moveOut(); err != nil {
		return "", err
	}
	if err := s.moveIn(); err != nil {
		return "", err
	}
	suffix := "-corrupt-" + time.Now().UTC().Format("20060102T150405.000Z")
	data, name := filepath.Split(s.dir)
	if name == recordsName { // a backup's list describes the original files
		list := filepath.Join(data, filesName)
		if err := s.move(list, list+suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	// Beside the store, the original files are neither copied nor deleted with it.
	original = s.dir + suffix
	if err := s.rename(s.path(originalName), original); err != nil { // they cannot leave their file system
		original = s.path(name + suffix)
		return original, s.move(s.path(originalName), original)
	}
	return original, errors.Join(platform.SyncDir(data), platform.SyncDir(s.dir))
}

func (s swap) moveOut() error {
	if _, err := os.Stat(s.path(rebuiltName)); err != nil {
		return unlessMissing(err)
	}
	if err := makeDir(s.path(originalName)); err != nil {
		return err
	}
	if err := s.moveFiles(s.dir, s.path(originalName)); err != nil {
		return err
	}
	return s.move(s.path(rebuiltName), s.path(incomingName))
}

func (s swap) moveIn() error {
	if _, err := os.Stat(s.path(incomingName)); err != nil {
		return unlessMissing(err)
	}
	if err := s.moveFiles(s.path(incomingName), s.dir); err != nil {
		return err
	}
	if err := os.Remove(s.path(incomingName)); err != nil {
		return err
	}
	return platform.SyncDir(s.dir)
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// move durably renames a file or directory within its parent.
func (s swap) move(from, to string) error {
	if err := s.rename(from, to); err != nil {
		return err
	}
	return platform.SyncDir(filepath.Dir(to))
}

// moveFiles durably moves the files of a directory, but not its subdirectories.
func (s swap) moveFiles(from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir() {
			continue
		}
		if err := s.rename(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return errors.Join(platform.SyncDir(to), platform.SyncDir(from))
}
