package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/dataformat"
)

// Restore copies a backup into a data directory. The first path is the source, and the second path is the target.
// Instead of a backup, the source may be any data directory that is not in use. The source is not modified and may be
// on read-only media. The target must be an empty directory or must not exist. To report progress, Restore increases
// the given counter by the number of bytes copied.
//
// When Restore runs as root, it gives the files to the owner of the target directory, because the server rarely runs as
// root. If the target is new, Restore uses the owner of the parent directory.
func Restore(ctx context.Context, from, to string, copied *atomic.Int64) error {
	if err := restore(ctx, from, to, copied); err != nil {
		return fmt.Errorf("restore %s to %s: %w", from, to, err)
	}
	return nil
}

func restore(ctx context.Context, from, to string, copied *atomic.Int64) error {
	lock, err := lockForReading(from)
	if err != nil {
		return err
	}
	defer lock.Close()
	identity, err := os.ReadFile(filepath.Join(from, identityName))
	if err != nil {
		return err
	}
	made := filepath.Clean(to) // the topmost directory that the restore creates, or else the target
	for above := filepath.Dir(made); !isRoot(above); above = filepath.Dir(above) {
		if _, err := os.Stat(above); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		made = above
	}
	uid, gid := ownerFor(to)
	if err := platform.MkdirAllPrivate(to); err != nil {
		return err
	}
	entries, err := os.ReadDir(to)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !isHarmless(e.Name()) {
			return fmt.Errorf("the directory is not empty: it contains %q", e.Name())
		}
	}
	err = copyTree(ctx, filepath.Join(from, recordsName), filepath.Join(to, recordsName), copied)
	if err == nil {
		err = markCopied(filepath.Join(to, recordsName))
	}
	if err == nil {
		err = copyClock(filepath.Join(from, clockName), filepath.Join(to, clockName), copied)
	}
	if err == nil { // a restored peer adopts nothing, because its ID is final
		err = copyAdopted(from, to)
	}
	if err == nil { // written last, so that an incomplete restore is not a data directory
		err = replaceFile(filepath.Join(to, identityName), identity)
	}
	if err == nil && os.Geteuid() == 0 && uid != 0 {
		err = chownTree(made, uid, gid)
	}
	if err != nil { // leave the directory empty, so that the restore can be retried
		for _, name := range []string{recordsName, clockName, dataformat.AdoptedFile, dataformat.PeerSettingsFile, identityName} {
			err = errors.Join(err, os.RemoveAll(filepath.Join(to, name)))
		}
		return err
	}
	return nil
}

// copyClock copies the clock's high-water mark. An unreadable file becomes an empty one, which the server rejects as
// corrupt, because the operator can delete the file only in the copy: the backup would be incomplete without it.
func copyClock(from, to string, copied *atomic.Int64) error {
	raw, err := os.ReadFile(from)
	switch {
	case platform.IsIOError(err):
		raw = nil
	case err != nil:
		return unlessMissing(err) // a server that has never assigned a version has no mark
	}
	copied.Add(int64(len(raw)))
	return replaceFile(to, raw)
}

// ownerFor returns the user and group that should own the files that root restores to the given directory. That is the
// directory's owner. If the directory is missing or belongs to root, it is the owner of the nearest existing parent.
func ownerFor(to string) (uid, gid int) {
	for path := filepath.Clean(to); ; path = filepath.Dir(path) {
		info, err := os.Stat(path)
		if err != nil && !isRoot(path) {
			continue // the path does not exist yet, or the copy is going to fail anyway
		}
		if err != nil {
			return 0, 0
		}
		if uid, gid := platform.Owner(info); uid != 0 || path != filepath.Clean(to) {
			return uid, gid
		}
	}
}

// chownTree changes the owner of a directory and of everything in it, except the operating system's files.
func chownTree(made string, uid, gid int) error {
	return filepath.WalkDir(made, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !platform.IsSystemFile(e.Name()) {
			return os.Lchown(path, uid, gid)
		}
		if e.IsDir() { // for a file, SkipDir would skip its siblings
			return fs.SkipDir
		}
		return nil
	})
}

// copyTree durably copies a store's directory, without what a salvage has left in it.
func copyTree(ctx context.Context, from, to string, copied *atomic.Int64) error {
	entries, err := os.ReadDir(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // no record was ever stored
	}
	if err != nil {
		return err
	}
	if err := os.Mkdir(to, 0o755); err != nil {
		return err
	}
	for _, e := range entries {
		if err := ctx.Err(); err != nil {
			return err
		}
		if isSalvageLeftover(e.Name()) {
			continue
		}
		a, b := filepath.Join(from, e.Name()), filepath.Join(to, e.Name())
		if e.IsDir() {
			err = copyTree(ctx, a, b, copied)
		} else {
			err = copyFile(a, b, copied)
		}
		if err != nil {
			return err
		}
	}
	return platform.SyncDir(to)
}

func copyFile(from, to string, copied *atomic.Int64) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	n, err := io.Copy(out, in)
	copied.Add(n)
	if err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}
