//go:build unix

package platform

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// NoFollow makes [OpenFile] neither follow a symbolic link nor wait for the other end of a pipe.
const NoFollow = syscall.O_NOFOLLOW | syscall.O_NONBLOCK

// OpenFile is like os.OpenFile, but only for writing and without O_APPEND or O_SYNC. The file can be renamed and removed
// while it is open. If perm grants nothing to the group or to others, only the current user can open a new file.
func OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(name, flag, perm)
}

// Rename is like os.Rename. The new name is durable after [SyncDir].
func Rename(from, to string) error { return os.Rename(from, to) }

// SyncDir makes the creation, renaming and removal of a directory's files durable.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Lock locks f until f is closed. It returns [ErrLocked] instead of waiting. The lock does not prevent reads or writes.
func Lock(f *os.File, mode LockMode) error {
	how := syscall.LOCK_SH
	if mode == Exclusive {
		how = syscall.LOCK_EX
	}
	err := syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}

// FileSystem returns a number that identifies the file system that contains a directory.
func FileSystem(dir string) (uint64, error) {
	info, err := os.Stat(dir)
	if err != nil {
		return 0, err
	}
	return uint64(info.Sys().(*syscall.Stat_t).Dev), nil
}

// Dup returns a second file for an open descriptor. Child processes do not inherit it.
func Dup(fd uintptr, name string) (*os.File, error) {
	again, err := syscall.Dup(int(fd))
	if err != nil {
		return nil, err
	}
	syscall.CloseOnExec(again)
	return os.NewFile(uintptr(again), name), nil
}

// IsNoSpace reports whether err means that the disk is full or a quota is exceeded.
func IsNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// IsIOError reports whether err means that a device has failed to transfer data.
func IsIOError(err error) bool { return errors.Is(err, syscall.EIO) }

// IsBrokenPipe reports whether err means that the reader of a pipe has closed it.
func IsBrokenPipe(err error) bool { return errors.Is(err, syscall.EPIPE) }
