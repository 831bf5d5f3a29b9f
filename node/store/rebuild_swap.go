package store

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
)

// A salvage exchanges the files within the store's directory, because that directory may be a mount point or a link to
// another disk. These subdirectories record its progress. While one of them exists, the store refuses to open.
const (
	rebuiltName  = "salvage-rebuilt"  // the new store, while the original files move out
	incomingName = "salvage-incoming" // the same directory, while its files move in
	originalName = "salvage-original" // the original files, until the last step
)

// corruptInfix separates a store's name from a timestamp in the final name of its original files.
const corruptInfix = "-corrupt-"

// errMixed means that a release that does not know these subdirectories has created a store beside them.
var errMixed = errors.New("a server has written to the store since its salvage was interrupted")

// isSalvageLeftover reports whether a subdirectory of the records is one that neither the store nor a salvage needs.
func isSalvageLeftover(name string) bool {
	return name == rebuiltName+tempSuffix || strings.HasPrefix(name, recordsName+corruptInfix)
}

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
	suffix := corruptInfix + time.Now().UTC().Format("20060102T150405.000Z")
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
	err := s.moveFiles(s.dir, s.path(originalName))
	if errors.Is(err, errMixed) {
		return fmt.Errorf("%w; to continue without those writes, move the files in %s elsewhere, leave its subdirectories in place, and salvage it again", err, s.dir)
	}
	if err != nil {
		return err
	}
	return s.move(s.path(rebuiltName), s.path(incomingName))
}

func (s swap) moveIn() error {
	if _, err := os.Stat(s.path(incomingName)); err != nil {
		return unlessMissing(err)
	}
	err := s.moveFiles(s.path(incomingName), s.dir)
	if errors.Is(err, errMixed) {
		return fmt.Errorf("%w; to continue without those writes, move everything in %s elsewhere, move only the files in its subdirectory %s back, and salvage it again",
			err, s.dir, originalName)
	}
	if err != nil {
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
	files := slices.DeleteFunc(entries, fs.DirEntry.IsDir)
	if err := checkTargets(files, from, to); err != nil {
		return err
	}
	for _, e := range files {
		source := filepath.Join(from, e.Name())
		if err := s.rename(source, filepath.Join(to, e.Name())); err != nil {
			return err
		}
		// A rename does nothing if both names are links to one file.
		if err := unlessMissing(os.Remove(source)); err != nil {
			return err
		}
	}
	return errors.Join(platform.SyncDir(to), platform.SyncDir(from))
}

// checkTargets returns errMixed if moving the files would overwrite another file, or combine two stores.
func checkTargets(files []fs.DirEntry, from, to string) error {
	present, err := os.ReadDir(to)
	if err != nil {
		return err
	}
	// A store has one manifest marker, whose name varies.
	role := func(e fs.DirEntry) string {
		if strings.HasPrefix(e.Name(), "marker.manifest.") {
			return "marker.manifest."
		}
		return e.Name()
	}
	targets := make(map[string]string)
	for _, e := range present {
		targets[role(e)] = filepath.Join(to, e.Name())
	}
	delete(targets, "LOCK") // it is empty, and a refused attempt to open the store creates it too
	for _, e := range files {
		source, target := filepath.Join(from, e.Name()), targets[role(e)]
		if target == "" {
			continue
		}
		a, errSource := os.Lstat(source)
		b, errTarget := os.Lstat(target)
		if err := errors.Join(errSource, errTarget); err != nil {
			return err
		}
		if !os.SameFile(a, b) {
			return fmt.Errorf("%w: %s conflicts with %s", errMixed, source, target)
		}
	}
	return nil
}
