package outfile_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/chordkv/chord/internal/input/outfile"
)

// asNobody runs f with the rights that somebody else has on files.
func asNobody(t *testing.T, f func()) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("only root can take other rights")
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // which ends with the goroutine, and its rights with it
		unix.Setfsgid(65534)
		unix.Setfsuid(65534)
		f()
	}()
	<-done
}

// made makes a file in a directory of its own.
func made(t *testing.T, dirMode, mode fs.FileMode) string {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	if err := errors.Join(os.WriteFile(path, []byte("old content"), 0o600), os.Chmod(path, mode), os.Chmod(dir, dirMode), os.Chmod(filepath.Dir(dir), 0o755)); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestDirectoryOfOthers: a file that may be written is, although nothing can be made beside it.
func TestDirectoryOfOthers(t *testing.T) {
	t.Setenv("TMPDIR", "/tmp")
	path := made(t, 0o755, 0o666)
	before, _ := os.Stat(path)
	asNobody(t, func() {
		if err := outfile.WriteFile(path, []byte("new")); err != nil {
			t.Error(err)
		}
		if err := outfile.WriteFile(path+"2", nil); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("a new file: %v", err)
		}
	})
	wantFile(t, path, "new", 0o666)
	if after, err := os.Stat(path); err != nil || !os.SameFile(before, after) {
		t.Errorf("it is another file: %v", err)
	}
}

// TestProtected: a file that may not be written is not replaced, unless it is there for that.
func TestProtected(t *testing.T) {
	path := made(t, 0o777, 0o640)
	asNobody(t, func() {
		if err := outfile.WriteFile(path, nil); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("got %v", err)
		}
	})
	wantFile(t, path, "old content", 0o640)
	asNobody(t, func() {
		f, err := outfile.Replace(path)
		if err != nil {
			t.Error(err)
			return
		}
		if err := f.Commit(); err != nil {
			t.Error(err)
		}
	})
	wantFile(t, path, "", 0o600) // for its group is another now
}

// TestMounted: a file that is a mount of its own, as in a container, gets the content.
func TestMounted(t *testing.T) {
	path := made(t, 0o755, 0o644)
	inNamespace(t, func() {
		if err := unix.Mount(path, path, "", unix.MS_BIND, ""); err != nil {
			t.Error(err)
			return
		}
		if err := outfile.WriteFile(path, []byte("new")); err != nil {
			t.Error(err)
		}
	})
	wantFile(t, path, "new", 0o644)
}

// TestFullDisk: the old file is there, whole, and nothing else.
func TestFullDisk(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	inNamespace(t, func() {
		if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=64k"); err != nil {
			t.Error(err)
			return
		}
		if err := outfile.WriteFile(path, []byte("good")); err != nil {
			t.Error(err)
		}
		if err := outfile.WriteFile(path, make([]byte, 1<<20)); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("got %v, want that there is no space left", err)
		}
		wantFile(t, path, "good", 0o644)
	})
}

// inNamespace runs f where it can mount what nobody else sees.
func inNamespace(t *testing.T, f func()) {
	t.Helper()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // which ends with the goroutine, and its mounts with it
		err := unix.Unshare(unix.CLONE_FS | unix.CLONE_NEWNS)
		if err == nil {
			err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
		}
		if err == nil {
			f()
		}
		done <- err
	}()
	if err := <-done; err != nil {
		t.Skip("no mount namespace:", err)
	}
}
