package platform

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// NoFollow makes [OpenFile] open a symbolic link itself, and not its target.
const NoFollow = windows.FILE_FLAG_OPEN_REPARSE_POINT

// OpenFile passes the access control list to the call that creates the file. If the list were set afterwards, another
// user could open the file in between, and keep the handle.
func OpenFile(name string, flag int, perm fs.FileMode) (f *os.File, err error) {
	var security *windows.SecurityAttributes
	if perm&0o077 == 0 {
		if security, err = ownerOnly(notInherited); err != nil {
			return nil, err
		}
	}
	var disposition uint32 = windows.OPEN_EXISTING
	switch {
	case flag&os.O_EXCL != 0:
		disposition, flag = windows.CREATE_NEW, flag|NoFollow
	case flag&os.O_CREATE != 0:
		disposition = windows.OPEN_ALWAYS
	}
	f, err = open(name, windows.GENERIC_READ|windows.GENERIC_WRITE, security, disposition, uint32(flag&NoFollow))
	if err != nil || flag&os.O_TRUNC == 0 {
		return f, err
	}
	if err := f.Truncate(0); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func open(name string, access uint32, security *windows.SecurityAttributes, disposition, flags uint32) (*os.File, error) {
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	var handle windows.Handle
	wide, err := windows.UTF16PtrFromString(name)
	if err == nil {
		handle, err = windows.CreateFile(wide, access, share, security, disposition, windows.FILE_ATTRIBUTE_NORMAL|flags, 0)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(handle), name), nil
}

func openDir(path string, access uint32) (*os.File, error) {
	return open(path, access, nil, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS)
}

// Rename returns once the new name is on disk. Windows refuses to rename or replace a file that another program has
// open, and virus scanners open every new file for a moment, so Rename retries for about two seconds.
func Rename(from, to string) error {
	err := move(from, to)
	for pause := time.Millisecond; pause < 2*time.Second && isAny(err, windows.ERROR_SHARING_VIOLATION, windows.ERROR_ACCESS_DENIED); pause *= 2 {
		time.Sleep(pause)
		err = move(from, to)
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

func move(from, to string) error {
	wideFrom, err := windows.UTF16PtrFromString(from)
	if err != nil {
		return err
	}
	wideTo, err := windows.UTF16PtrFromString(to)
	if err != nil {
		return err
	}
	return windows.MoveFileEx(wideFrom, wideTo, windows.MOVEFILE_REPLACE_EXISTING|windows.MOVEFILE_WRITE_THROUGH)
}

// SyncDir flushes the directory where that is possible: network drives refuse, and it needs full write access. A
// refusal is not an error, because syncing a new file also stores its metadata, and [Rename] is durable by itself.
func SyncDir(path string) error {
	dir, err := openDir(path, windows.GENERIC_WRITE)
	if err == nil {
		err = errors.Join(dir.Sync(), dir.Close())
	}
	if isAny(err, windows.ERROR_ACCESS_DENIED, windows.ERROR_INVALID_FUNCTION, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// Lock locks one byte far beyond the end of the file, because Windows denies other handles access to locked bytes.
func Lock(f *os.File, mode LockMode) error {
	var how uint32 = windows.LOCKFILE_FAIL_IMMEDIATELY
	if mode == Exclusive {
		how |= windows.LOCKFILE_EXCLUSIVE_LOCK
	}
	err := windows.LockFileEx(windows.Handle(f.Fd()), how, 0, 1, 0, &windows.Overlapped{OffsetHigh: 1 << 30})
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrLocked
	}
	return err
}

// FileSystem returns the volume's serial number. The drive letter is not enough, because a volume can be mounted on a
// directory.
func FileSystem(dir string) (uint64, error) {
	f, err := openDir(dir, windows.FILE_READ_ATTRIBUTES)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var info windows.ByHandleFileInformation
	if err := windows.GetFileInformationByHandle(windows.Handle(f.Fd()), &info); err != nil {
		return 0, &fs.PathError{Op: "stat", Path: dir, Err: err}
	}
	return uint64(info.VolumeSerialNumber), nil
}

// Dup duplicates a handle.
func Dup(fd uintptr, name string) (*os.File, error) {
	var again windows.Handle
	self := windows.CurrentProcess()
	if err := windows.DuplicateHandle(self, windows.Handle(fd), self, &again, 0, false, windows.DUPLICATE_SAME_ACCESS); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(again), name), nil
}

// IsNoSpace also accepts syscall.ENOSPC, which a file system that is written in Go may return.
func IsNoSpace(err error) bool {
	return isAny(err, windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED, syscall.ENOSPC)
}

// IsIOError also accepts syscall.EIO, which a file system that is written in Go may return.
func IsIOError(err error) bool {
	return isAny(err, windows.ERROR_CRC, windows.ERROR_SECTOR_NOT_FOUND, windows.ERROR_READ_FAULT, windows.ERROR_IO_DEVICE,
		windows.ERROR_DATA_CHECKSUM_ERROR, syscall.EIO)
}

// IsBrokenPipe also accepts syscall.EPIPE, which a writer that is written in Go may return.
func IsBrokenPipe(err error) bool {
	return isAny(err, windows.ERROR_BROKEN_PIPE, windows.ERROR_NO_DATA, windows.ERROR_PIPE_NOT_CONNECTED, syscall.EPIPE)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
