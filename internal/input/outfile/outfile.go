package outfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/chordkv/chord/internal/base/platform"
)

// PartSuffix is what Resume puts behind the name of a file that is not complete.
const PartSuffix = ".part"

// File is written to like any other, and is in its place after Commit.
type File struct {
	*os.File
	// Through says that the path is a pipe, a device or a descriptor: what is written is there at once, and stays.
	Through bool

	path  string // where it belongs; no symbolic link
	apart bool   // it is in another directory, because that of path takes no new files
	done  bool
}

// Create begins to write the file at path. Like a shell's >, it refuses one that is there and may not be written.
func Create(path string) (*File, error) { return create(path, 0o666) }

// CreatePrivate is like Create, but only the owner can open a new file, from the moment that it exists.
func CreatePrivate(path string) (*File, error) { return create(path, 0o600) }

func create(path string, mode fs.FileMode) (*File, error) {
	f, err := replace(path, mode)
	if err != nil || f.Through {
		return f, err
	}
	if err := mayWrite(f.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.Discard()
		return nil, about(path, err)
	}
	return f, nil
}

// Replace is Create for a file that is there to be replaced: one that may not be written, such as a key of mode 0400,
// gets its new content too.
func Replace(path string) (*File, error) { return replace(path, 0o666) }

func replace(path string, mode fs.FileMode) (*File, error) {
	real, through, err := locate(path)
	if err != nil || through != nil {
		return through, err
	}
	f := &File{path: real}
	f.File, err = beside(real, mode)
	if (errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)) && mayWrite(real) == nil {
		f.apart = true
		f.File, err = platform.CreateTemp(os.TempDir(), "chord-")
	}
	if err != nil {
		return nil, about(path, err)
	}
	return f, nil
}

// Resume opens what an earlier command has left of the file at path, in path.part, or begins it. That stays there until
// Commit or Discard, also after Close.
func Resume(path string) (*File, error) {
	real, through, err := locate(path)
	if err != nil || through != nil {
		return through, err
	}
	mode := modeBeside(real, 0o666)
	part, err := hold(real+PartSuffix, os.O_CREATE, mode)
	if errors.Is(err, errHeld) {
		return nil, fmt.Errorf("%s: another command is writing to this file", path)
	}
	if err != nil {
		return nil, about(path, err)
	}
	if mode == 0o600 {
		_ = platform.Restrict(part) // it may be older than the file that it is to replace; some file systems have one mode for all
	}
	return &File{File: part, path: real}, nil
}

// WriteFile writes a whole file.
func WriteFile(path string, data []byte) error {
	f, err := Create(path)
	if err != nil {
		return err
	}
	defer f.Discard()
	if _, err := f.Write(data); err != nil {
		return about(path, err)
	}
	return f.Commit()
}

// Remove removes the file that Create would replace, if it is there. Pipes and devices stay.
func Remove(path string) error {
	real, through, err := locate(path)
	if through != nil {
		return through.Close()
	}
	if err == nil {
		_, err = os.Lstat(real) // a read-only file system refuses to remove what is not there
	}
	if err == nil {
		err = os.Remove(real)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Discard gives up what was written, unless it was committed.
func (f *File) Discard() {
	if !f.done && !f.Through {
		os.Remove(f.Name()) // before Close gives up the lock, and with it the name
	}
	f.done = true
	f.Close()
}

// SetPath changes where Commit puts the file, for a name that depends on the contents. The directory must be the same.
func (f *File) SetPath(path string) { f.path = path }

// Commit puts the file in its place, durably, and closes it. After an error the old one is as it was, unless the error
// says something else.
func (f *File) Commit() error {
	if f.Through {
		return f.Close()
	}
	if err := f.Sync(); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return about(f.path, err)
	}
	err := f.rename()
	// Windows also denies access if another program has the old file open. That program must not see it change.
	mayCopy := f.apart || runtime.GOOS != "windows"
	if mayCopy && (errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EBUSY)) && mayWrite(f.path) == nil {
		return f.copy()
	}
	if err != nil {
		return about(f.path, err)
	}
	f.done = true
	return errors.Join(f.Close(), syncDir(f.path))
}

// rename gives the file its name.
func (f *File) rename() error {
	if f.apart {
		return fs.ErrPermission
	}
	if err := platform.CopyAccess(f.File, f.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return platform.Rename(f.Name(), f.path)
}

// copy gives the content to the file that has the name and cannot be replaced.
func (f *File) copy() error {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return about(f.path, err)
	}
	to, err := os.OpenFile(f.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, io.NewSectionReader(f.File, 0, size))
	if err == nil {
		err = errors.Join(to.Truncate(size), to.Sync())
	}
	if err = errors.Join(err, to.Close()); err != nil {
		f.done = true // so that Discard leaves it
		return fmt.Errorf("%w: %s was only partly overwritten; the complete output is in %s", err, f.path, f.Name())
	}
	f.Discard()
	return nil
}

// about says which file an error is about: the one that the user has named, not the one beside it.
func about(path string, err error) error {
	op := "write"
	var named *fs.PathError
	var link *os.LinkError
	switch {
	case errors.As(err, &named):
		op, err = named.Op, named.Err
	case errors.As(err, &link):
		op, err = link.Op, link.Err
	}
	return &fs.PathError{Op: op, Path: path, Err: err}
}

// syncDir makes the name of a file durable. Not every file system can do that, and not every directory may be opened.
func syncDir(path string) error {
	name, _ := filepath.Split(path)
	err := platform.SyncDir(name + ".")
	failed, ok := errors.AsType[*fs.PathError](err)
	if ok && failed.Op == "open" || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return err
}
