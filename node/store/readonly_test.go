package store_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/chordkv/chord/node/store"
)

// listing returns the modification time, mode and size of everything under a directory.
func listing(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err == nil {
			all[path] = fmt.Sprint(info.ModTime().UnixNano(), " ", info.Mode(), " ", info.Size())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// inspectAndRestore inspects and restores a directory of 100 records, and checks the copy.
func inspectAndRestore(t *testing.T, path string) {
	t.Helper()
	copied := filepath.Join(t.TempDir(), "copy")
	if err := store.Restore(t.Context(), path, copied, new(atomic.Int64)); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{path, copied} {
		if r, err := store.Inspect(t.Context(), dir, new(atomic.Int64)); err != nil || r.Records != 100 || r.Corrupt != 0 || r.Tree != "" {
			t.Errorf("%s: %+v (%v)", dir, r, err)
		}
	}
	d := openDir(t, copied, dirOptions())
	if n := openPebble(t, d.RecordsPath(), smallOptions()).Stats().Records; n != 100 {
		t.Errorf("%d records when the copy is used, want 100", n)
	}
}

// backedUp returns a data directory whose records are still only in its log, and a backup of that directory.
func backedUp(t *testing.T) (path, backup string) {
	t.Helper()
	backup = filepath.Join(t.TempDir(), "backup")
	path = inspected(t, nil)
	d := openDir(t, path, dirOptions())
	p, err := store.OpenPebble(d.RecordsPath(), smallOptions())
	if err != nil {
		t.Fatal(err)
	}
	apply(t, p, put("key3", "again", 2000))
	if err := errors.Join(d.Backup(p, backup, start), p.Close()); err != nil {
		t.Fatal(err)
	}
	closeDir(t, d)
	return path, backup
}

// Inspect and Restore modify neither a data directory nor a backup, which has no lock file.
func TestReadingChangesNothing(t *testing.T) {
	path, backup := backedUp(t)
	for _, dir := range []string{path, backup} {
		before := listing(t, dir)
		inspectAndRestore(t, dir)
		after := listing(t, dir)
		for _, name := range slices.Sorted(maps.Keys(after)) {
			if before[name] != after[name] {
				t.Errorf("%s: %q before, %q now", name, before[name], after[name])
			}
		}
		if len(after) != len(before) {
			t.Errorf("%d files, %d before", len(after), len(before))
		}
	}
}

// readOnlyDir names the directory for the process that TestReadOnlyMedia starts.
const readOnlyDir = "CHORD_TEST_READ_ONLY"

func TestReadOnlyMedia(t *testing.T) {
	if dir := os.Getenv(readOnlyDir); dir != "" {
		mountReadOnly(t, dir)
		if err := os.WriteFile(filepath.Join(dir, "new"), nil, 0o600); err == nil {
			t.Fatal("it is not read-only")
		}
		inspectAndRestore(t, dir)
		return
	}
	path, backup := backedUp(t)
	for _, dir := range []string{path, backup} {
		inNamespace(t, "TestReadOnlyMedia", readOnlyDir+"="+dir)
	}
}
