package store

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// lockForReading refuses a data directory that a process uses, and keeps it from being used until it is closed. It changes
// nothing: where there is no lock, as in a backup, it makes none.
func lockForReading(path string) (io.Closer, error) {
	lock, err := os.Open(filepath.Join(path, lockName))
	if errors.Is(err, fs.ErrNotExist) {
		return nopCloser{}, nil
	}
	if err != nil {
		return nil, err
	}
	err = lockFile(lock, syscall.LOCK_SH)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.ENOLCK) {
		err = nil // nor can a process lock it there, and without that none uses it
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// readFS is a file system for a store that is only read: Pebble would write its lock anew even then. The lock of the
// data directory does for both.
type readFS struct{ vfs.FS }

func (readFS) Lock(string) (io.Closer, error) { return nopCloser{}, nil }

// nothing is there to be closed.
type nopCloser struct{}

func (nopCloser) Close() error { return nil }
