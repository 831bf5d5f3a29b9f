package outfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/chordkv/chord/internal/base/platform"
)

// most bounds the links that lead to a file, the commands that write it at the same time, and how often a name is
// tried that others take away.
const most = 100

// Follow follows symbolic links to the file that is replaced, or made, when path is written.
func Follow(path string) string {
	for range most {
		if _, ok := descriptor(path); ok {
			break // what it leads to is no name to write to
		}
		to, err := os.Readlink(path)
		if err != nil {
			break
		}
		if !filepath.IsAbs(to) {
			dir, _ := filepath.Split(path)
			to = dir + to // not cleaned: what ".." means depends on the links before it
		}
		path = to
	}
	return path
}

// locate returns where a regular file is, or is to be. Anything else it opens.
func locate(path string) (string, *File, error) {
	real := Follow(path)
	if fd, ok := descriptor(real); ok {
		f, err := duplicate(fd, path)
		return "", f, err
	}
	st, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !strings.HasSuffix(filepath.ToSlash(real), "/"):
		return real, nil, nil
	case err != nil:
		return "", nil, err
	case st.IsDir():
		return "", nil, &fs.PathError{Op: "write", Path: path, Err: syscall.EISDIR}
	case st.Mode().IsRegular():
		return real, nil, nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return "", nil, err
	}
	return "", &File{File: f, Through: true}, nil
}

// descriptor returns the number of the open file that a path such as /dev/fd/3 stands for; /dev/stdout leads to one.
func descriptor(path string) (int, bool) {
	dir, name := filepath.Split(filepath.Clean(path))
	if dir != "/dev/fd/" && dir != "/proc/self/fd/" {
		return 0, false
	}
	fd, err := strconv.Atoi(name)
	return fd, err == nil
}

// duplicate writes on where the open file is: to open its path would cut what a shell's >> has been told to keep.
func duplicate(fd int, path string) (*File, error) {
	again, err := platform.Dup(uintptr(fd), path)
	if err != nil {
		return nil, &fs.PathError{Op: "write", Path: path, Err: err}
	}
	return &File{File: again, Through: true}, nil
}

// mayWrite returns why the file at path cannot be written, which may be that there is none.
func mayWrite(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return f.Close()
}

// modeBeside is the mode of a file that is to take the place of the one at path: private until it inherits that one's.
// If there is none, the result is mode.
func modeBeside(path string, mode fs.FileMode) fs.FileMode {
	if _, err := os.Stat(path); err == nil {
		return 0o600
	}
	return mode
}

// beside makes a file in the same directory. Its names are few, so what killed commands leave does not grow.
func beside(path string, mode fs.FileMode) (*os.File, error) {
	dir, name := filepath.Split(path)
	name = name[:min(len(name), 200)] // of the 255 bytes that a name may have
	for i := range most {
		temp := fmt.Sprintf("%s.%s.tmp%d", dir, name, i)
		if left, err := hold(temp, 0, 0); err == nil { // by a command that was killed
			os.Remove(temp)
			left.Close()
		}
		f, err := hold(temp, os.O_CREATE|os.O_EXCL, modeBeside(path, mode))
		if !errors.Is(err, errHeld) && !errors.Is(err, fs.ErrExist) {
			return f, err
		}
	}
	return nil, errHeld
}

// errHeld: another command has the file.
var errHeld = errors.New("another command is writing to this file")

// hold opens a regular file and locks it until it is closed.
func hold(name string, flag int, mode fs.FileMode) (*os.File, error) {
	for range most {
		f, err := platform.OpenFile(name, os.O_RDWR|platform.NoFollow|flag, mode)
		if err != nil {
			return nil, err
		}
		st, err := f.Stat()
		if err == nil && !st.Mode().IsRegular() {
			err = &fs.PathError{Op: "write", Path: name, Err: errors.New("not a regular file")}
		}
		if err == nil {
			// Other errors mean that the file system has no locks, and the file is then written without one.
			if refusal := platform.Lock(f, platform.Exclusive); errors.Is(refusal, platform.ErrLocked) {
				err = errHeld
			}
		}
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
		if named, err := os.Lstat(name); err == nil && os.SameFile(st, named) {
			return f, nil
		}
		f.Close() // who had it before has renamed or removed it
	}
	return nil, errHeld
}
