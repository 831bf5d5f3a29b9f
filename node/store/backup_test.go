package store_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// TestBackup backs up a store during writes, and restores it.
func TestBackup(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, dirOptions())
	opts := smallOptions()
	opts.Sync = store.SyncAlways
	p := openPebble(t, d.RecordsPath(), opts)
	var acknowledged atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			apply(t, p, put(fmt.Sprint("key", i), strings.Repeat("v", 500), i+1))
			acknowledged.Store(int64(i + 1))
		}
	})
	waitFor(t, func() bool { return acknowledged.Load() > 500 })
	least, now := acknowledged.Load(), start.Add(time.Hour)
	backup, restored := filepath.Join(path, "backups", "today"), filepath.Join(t.TempDir(), "restored")
	const secrets = "access.json" // the ring's secret, which a backup must not contain
	if err := errors.Join(d.Keep(secrets, []byte("secret")), d.Backup(p, backup, now)); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(backup, secrets)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the secrets are in the backup: %v", err)
	}
	waitFor(t, func() bool { return acknowledged.Load() > least+100 })
	stop()
	writer.Wait()

	var copied atomic.Int64
	if err := store.Restore(t.Context(), backup, restored, &copied); err != nil {
		t.Fatal(err)
	}
	r, err := store.Inspect(t.Context(), restored, new(atomic.Int64))
	if err != nil {
		t.Fatal(err)
	}
	if r.Identity.Process != d.Identity().Process || !r.LastAlive.Equal(now) || r.Corrupt != 0 || r.Tree != "" || copied.Load() == 0 {
		t.Errorf("restored: %+v", r)
	}
	// The backup contains exactly the records that were written before some moment.
	if r.Records < least || r.Records > acknowledged.Load() || r.Newest != version(int(r.Records)) {
		t.Errorf("%d records up to %v, when %d were acknowledged before and %d in the end", r.Records, r.Newest, least, acknowledged.Load())
	}
	again := openDir(t, restored, dirOptions())
	if n := openPebble(t, again.RecordsPath(), opts).Stats().Records; n != r.Records {
		t.Errorf("%d records when it is used, %d were restored", n, r.Records)
	}
	if err := store.Restore(t.Context(), backup, restored, &copied); err == nil {
		t.Error("restored into a directory that is in use")
	}
	if err := store.Restore(t.Context(), restored, t.TempDir(), &copied); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("restored from a directory that is in use: %v", err)
	}
}

// A backup with a missing or truncated file is rejected, and the error names the file.
func TestBackupThatIsNotWhole(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, dirOptions())
	p := openPebble(t, d.RecordsPath(), smallOptions())
	for i := range 200 {
		apply(t, p, put(fmt.Sprint("key", i), strings.Repeat("v", 5000), i+1))
	}
	backup := filepath.Join(path, "backup")
	if err := errors.Join(d.SetCluster([16]byte{1}), d.Backup(p, backup, start)); err != nil {
		t.Fatal(err)
	}
	var names []string
	err := filepath.WalkDir(backup, func(name string, e fs.DirEntry, err error) error {
		if rel, _ := filepath.Rel(backup, name); err == nil && !e.IsDir() && rel != "files.json" && rel != "records/copied" {
			names = append(names, rel)
		}
		return err
	})
	if err != nil || len(names) < 5 {
		t.Fatalf("the backup has %v (%v)", names, err)
	}
	refused := func(dir, want string) {
		t.Helper()
		if _, err := store.Inspect(t.Context(), dir, new(atomic.Int64)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	for i, name := range names {
		part := filepath.Join(t.TempDir(), fmt.Sprint(i))
		if err := errors.Join(os.CopyFS(part, os.DirFS(backup)), os.Remove(filepath.Join(part, name))); err != nil {
			t.Fatal(err)
		}
		refused(part, name+" is missing")
		if info, err := os.Stat(filepath.Join(backup, name)); name != "chord.json" && err == nil && info.Size() > 0 {
			raw, err := os.ReadFile(filepath.Join(backup, name))
			if err = errors.Join(err, os.WriteFile(filepath.Join(part, name), raw[:len(raw)/2], 0o600)); err != nil {
				t.Fatal(err)
			}
			refused(part, fmt.Sprintf("%s has %d bytes, not %d", name, len(raw)/2, len(raw)))
		}
	}
	half := filepath.Join(t.TempDir(), "half")
	if err := errors.Join(os.CopyFS(half, os.DirFS(backup)), os.RemoveAll(filepath.Join(half, "records"))); err != nil {
		t.Fatal(err)
	}
	refused(half, "records is missing")
	all := t.TempDir()
	if err := os.CopyFS(filepath.Join(all, "10.0.0.1_7400"), os.DirFS(backup)); err != nil {
		t.Fatal(err)
	}
	refused(all, "specify one of them, such as "+filepath.Join(all, "10.0.0.1_7400"))
}

// Files that root restores belong to the owner of the target directory or its parent, because a service does not run as
// root.
func TestRestoreAsRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	const service = 65534
	d := openDir(t, t.TempDir(), dirOptions())
	p := openPebble(t, d.RecordsPath(), smallOptions())
	apply(t, p, put("key", "value", 1))
	backup := filepath.Join(filepath.Dir(d.RecordsPath()), "backup")
	if err := d.Backup(p, backup, start); err != nil {
		t.Fatal(err)
	}
	own := t.TempDir()
	empty := filepath.Join(own, "empty")
	skipped := filepath.Join(empty, ".DS_Store") // precedes the restored files
	if err := errors.Join(os.Chown(own, service, service), os.Mkdir(empty, 0o700), os.WriteFile(skipped, nil, 0o600), os.Chown(skipped, service, service)); err != nil {
		t.Fatal(err)
	}
	for _, to := range []string{empty, filepath.Join(own, "not", "there")} {
		if err := store.Restore(t.Context(), backup, to, new(atomic.Int64)); err != nil {
			t.Fatal(err)
		}
	}
	err := filepath.WalkDir(own, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		if uid, _ := platform.Owner(info); uid != service {
			t.Errorf("%s belongs to user %d", path, uid)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	rootly := t.TempDir()
	if err := store.Restore(t.Context(), backup, filepath.Join(rootly, "data"), new(atomic.Int64)); err != nil {
		t.Error(err)
	}
}

// A backup on a full disk fails and leaves nothing behind. Unlike the store, it does not wait for space.
func TestBackupOnFullDisk(t *testing.T) {
	path := t.TempDir()
	backup := filepath.Join(path, "backup")
	disk := &fullFS{FS: vfs.Default, dir: backup}
	disk.full.Store(true)
	opts := smallOptions()
	opts.FS = disk
	d := openDir(t, path, dirOptions())
	p := openPebble(t, d.RecordsPath(), opts)
	apply(t, p, put("k", "v", 1))
	if err := d.Backup(p, backup, start); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v, want that there is no space left", err)
	}
	if _, err := os.Stat(backup); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("something is left: %v", err)
	}
	disk.full.Store(false)
	if err := d.Backup(p, backup, start); err != nil {
		t.Error(err)
	}
}

func TestBackupRefuses(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, dirOptions())
	p := openPebble(t, d.RecordsPath(), smallOptions())
	apply(t, p, put("key", "value", 1))
	for to, want := range map[string]error{
		"relative":     nil,
		path:           os.ErrExist,
		"/proc/backup": nil, // another file system
	} {
		err := d.Backup(p, to, start)
		if err == nil || want != nil && !errors.Is(err, want) {
			t.Errorf("into %s: %v", to, err)
		}
		if instead := filepath.Join(path, "backup", "backup"); to == "/proc/backup" && !strings.Contains(err.Error(), instead) {
			t.Errorf("into %s: %v, want that it names %s", to, err, instead)
		}
	}
	if files, err := os.ReadDir(path); err != nil || len(files) != 3 {
		t.Errorf("left behind: %v (%v)", files, err)
	}
}

// A restored store reports the ranges in which it was in sync with an owner, but not those with an election in
// progress.
func TestFollowed(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, dirOptions())
	p := openPebble(t, d.RecordsPath(), smallOptions())
	old, newer := kv.Ballot{Epoch: 1, Owner: ring.ID{1}}, kv.Ballot{Epoch: 2, Owner: ring.ID{2}}
	group := []kv.Member{{Process: ring.ID{1}, Birth: 1, Addr: "a:1"}}
	inSync := ring.Arc{After: ring.ID{1}, Through: ring.ID{2}}
	backup := filepath.Join(path, "backup")
	if err := errors.Join(p.SetBirth(1), p.SetDeeds(nil, []kv.Promise{
		{Arc: inSync, Promised: old, Settled: old, Filled: old, Group: group},
		{Arc: ring.Arc{After: ring.ID{2}, Through: ring.ID{3}}, Promised: newer, Settled: old, Filled: old, Group: group},
		{Arc: ring.Arc{After: ring.ID{3}, Through: ring.ID{4}}, Promised: old, Settled: old, Group: group},
	}), d.Backup(p, backup, start)); err != nil {
		t.Fatal(err)
	}
	if got, err := p.Followed(); got != nil || err != nil {
		t.Errorf("the original: got %v, %v; want nothing", got, err)
	}
	restored := openPebble(t, filepath.Join(backup, "records"), smallOptions())
	got, err := restored.Followed()
	if want := (kv.OwnedRange{By: old, Arc: inSync}); err != nil || len(got) != 1 || got[0] != want {
		t.Errorf("the copy: got %v, %v; want %v", got, err, want)
	}
	noError(t, restored.LoseRecord(kv.Record{Place: inSync.Through, Key: []byte("lost")}))
	inSync.Through = inSync.Through.Prev()
	if got, err = restored.Followed(); err != nil || len(got) != 1 || got[0].Arc != inSync {
		t.Errorf("with a corrupt record: got %v, %v; want %v", got, err, inSync)
	}
}
