package datadir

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
	"github.com/chordkv/chord/node"
)

// After "chord leave", a supervisor is likely to restart the server just before the operator shuts it down for good. If
// it rejoined in between, the shutdown would remove replicas that had just moved back to it. So the server stays out of
// the ring until an operator undoes the leave.

// leftName is the file in the data directory that marks a server as having left. It contains the time, for operators.
const leftName = "left"

// HasLeft reports whether the server has left its ring.
func (d *Dir) HasLeft() (bool, error) {
	if d.dir == nil {
		return false, nil
	}
	_, err := os.Stat(filepath.Join(d.path, leftName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return true, err
}

// MarkLeft makes the server stay out of the ring after a restart. An in-memory server restarts with a new identity
// instead.
func (d *Dir) MarkLeft() error {
	if err := d.Keep(leftName, []byte(time.Now().UTC().Format(time.RFC3339)+"\n")); err != nil {
		return fmt.Errorf("the server has left the ring but could not record its departure in its data directory, so the server will rejoin if restarted: %w", err)
	}
	return nil
}

// UnmarkLeft lets the server join its ring again.
func (d *Dir) UnmarkLeft() error {
	if err := os.Remove(filepath.Join(d.path, leftName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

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

// A copy of a data directory votes as the original, but lacks the original's later writes and promises. If it kept
// trying to join, it would succeed as soon as the original is down. Exiting is not enough either, because a supervisor
// restarts it. A starting server that meets its own identity therefore marks its directory, and only an operator removes
// the mark. The server cannot tell which of the two is the original, so it keeps its data.

// duplicateName is the file in the data directory that holds the mark. It says where and when the other server responded.
const duplicateName = "duplicate"

// duplicateError means that another server has been running with the identity of a data directory.
func duplicateError(dir, evidence string) error {
	return fmt.Errorf("%w (%s), so one of the two data directories is a copy. This server stays out of the ring, because outdated data could undo "+
		"acknowledged writes. To add it as a new server, give it an empty data directory. To let it replace the other server, stop that server "+
		"for good, make sure that all remaining servers are up and in sync, and delete %s", node.ErrTaken, evidence, filepath.Join(dir, duplicateName))
}

// checkNotDuplicate fails if an earlier start has marked the data directory.
func checkNotDuplicate(dir string) error {
	path := filepath.Join(dir, duplicateName)
	_, err := os.Lstat(path)
	if platform.IsIOError(err) {
		return fmt.Errorf("check whether the data directory is a copy: %w", err)
	}
	if err != nil {
		return nil // if the directory is unusable, opening it gives the better message
	}
	evidence, err := os.ReadFile(path)
	if err != nil {
		return duplicateError(dir, "no details: "+err.Error())
	}
	return duplicateError(dir, strings.TrimSpace(string(evidence)))
}

// MarkDuplicate keeps the server out of the ring from now on, and returns the error with which it must stop.
func (d *Dir) MarkDuplicate(evidence string) error {
	found := duplicateError(d.path, evidence)
	if err := d.Keep(duplicateName, []byte(evidence+"\n")); err != nil {
		return fmt.Errorf("%w. That file could not be written, so do not restart this server: %w", found, err)
	}
	return found
}
