package store_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

// A write does not wait for a sync of the mark. The mark is durable a second later, and at once after a flush.
func TestMarkSurvivesPowerCut(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		disk, opts := newCutDisk(), smallOptions()
		opts.FS = disk
		s := openPebble(t, "records", opts)
		wantDurable := func(when string, want bool) {
			t.Helper()
			durable, current := store.SyncedBytes(disk.CrashClone(vfs.CrashCloneCfg{}), "records"), store.SyncedBytes(disk, "records")
			if maps.Equal(durable, current) != want {
				t.Errorf("%s: the mark is %v, and %v after a power cut", when, current, durable)
			}
		}
		apply(t, s, put("key", "value", 1))
		wantDurable("after a write", false)
		time.Sleep(time.Second + time.Millisecond)
		wantDurable("after a second", true)
		noError(t, s.Flush())
		wantDurable("after a flush", true)
	})
}

func withoutLogs(files image) image {
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return strings.HasSuffix(name, ".log") })
	return files
}

func withoutOldLogs(files image) {
	logs := slices.DeleteFunc(slices.Sorted(maps.Keys(files)), func(name string) bool { return !strings.HasSuffix(name, ".log") })
	for _, name := range logs[:len(logs)-1] {
		delete(files, name)
	}
}

// An older release leaves its last writes in a log that the mark does not know. If that release has found no log, it
// does not even change the manifest.
func TestDeletedLogOfOlderRelease(t *testing.T) {
	for _, foundLog := range []bool{true, false} {
		opts := inMemory(manualOptions())
		noError(t, openPebble(t, "records", opts).Close())
		if !foundLog {
			opts.FS = withoutLogs(imageOf(t, opts.FS, "records")).disk(t)
		}
		noError(t, store.WriteWithoutMark(opts.FS, "records"))
		files := imageOf(t, opts.FS, "records")
		openPebble(t, "records", opts)
		opts.FS = withoutLogs(files).disk(t)
		if _, err := store.OpenPebble("records", opts); !errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), ".log is missing") {
			t.Errorf("the release has found a log: %v; got %v, want a refusal", foundLog, err)
		}
	}
}

// A closed store needs no log, not even for its next backup.
func TestClosedStoreNeedsNoLog(t *testing.T) {
	opts := inMemory(manualOptions())
	s := openPebble(t, "records", opts)
	apply(t, s, put("key", "value", 1))
	noError(t, s.Close())
	opts.FS = withoutLogs(imageOf(t, opts.FS, "records")).disk(t)
	noError(t, openPebble(t, "records", opts).CopyTo("backup"))
	if _, ok := get(t, openPebble(t, "backup", opts), "key"); !ok {
		t.Error("the key is gone")
	}
}

// The mark of an earlier or a later run does not keep a store from opening.
func TestMarkOfAnotherRun(t *testing.T) {
	opts := inMemory(manualOptions())
	var runs [2]image
	for i := range runs {
		s := openPebble(t, "records", opts)
		apply(t, s, put("key", "value", i+1))
		noError(t, s.Abandon())
		runs[i] = imageOf(t, opts.FS, "records")
	}
	runs[0]["synced"], runs[1]["synced"] = runs[1]["synced"], runs[0]["synced"]
	for i, files := range runs {
		opts.FS = files.disk(t)
		if r, _ := get(t, openPebble(t, "records", opts), "key"); r.Version != version(i+1) {
			t.Errorf("run %d: got version %v", i, r.Version)
		}
	}
}

// A running store never reads its log, but a backup copies it.
func TestBackupOfCorruptLogFails(t *testing.T) {
	opts := inMemory(manualOptions())
	s := openPebble(t, "records", opts)
	apply(t, s, put("key", "value", 1))
	for name, synced := range store.SyncedBytes(opts.FS, "records") {
		if strings.HasSuffix(name, ".log") {
			log, err := opts.FS.OpenReadWrite("records/"+name, vfs.WriteCategoryUnspecified)
			noError(t, err)
			_, err = log.WriteAt([]byte("corrupt"), int64(synced-10))
			noError(t, err, log.Close())
		}
	}
	if err := s.CopyTo("backup"); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("got %v, want kv.ErrCorrupt", err)
	}
}

// Without a mark, a manifest that has lost its last compaction looks like an intact one whose tables were deleted.
func TestMissingTableMayMeanCorruptManifest(t *testing.T) {
	opts, records := inMemory(manualOptions()), sampleRecords(20)
	s := openPebble(t, "records", opts)
	apply(t, s, records...)
	noError(t, s.Close())
	files := imageOf(t, opts.FS, "records")
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return strings.HasSuffix(name, ".sst") })
	for _, suspected := range []bool{false, true} {
		if suspected {
			delete(files, "synced")
		}
		opts.FS = files.disk(t)
		_, err := store.OpenPebble("records", opts)
		if !errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), ".sst is missing") || strings.Contains(err.Error(), "MANIFEST-") != suspected {
			t.Errorf("got %v; want the manifest to be named too: %v", err, suspected)
		}
	}
}

// A stop would otherwise take as long as the compaction of level 0.
func TestFlushAtCloseStartsNoCompaction(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		opts := inMemory(smallOptions())
		for i := range 3 {
			s := openPebble(t, "records", opts)
			apply(t, s, put("key", "value", i+1))
			time.Sleep(time.Second) // the compactions of the start end
			before := tablesOf(t, opts.FS)
			noError(t, s.Close())
			if after := tablesOf(t, opts.FS); len(after) <= len(before) || !slices.Equal(after[:len(before)], before) {
				t.Errorf("stop %d has changed the tables from %v to %v", i+1, before, after)
			}
		}
	})
}

// Without a mark, a manifest that has lost its last flush asks for a log that is gone. The table has that log's writes.
func TestMissingLogMayMeanCorruptManifest(t *testing.T) {
	opts, record := inMemory(manualOptions()), put("key", "value", 1)
	s := openPebble(t, "records", opts)
	beforeFlush := store.SyncedBytes(opts.FS, "records")
	apply(t, s, record)
	noError(t, s.Close())
	files := imageOf(t, opts.FS, "records")
	delete(files, "synced")
	withoutOldLogs(files)
	for name, length := range beforeFlush {
		if strings.HasPrefix(name, "MANIFEST-") {
			files[name] = files[name][:length]
		}
	}
	opts.FS = files.disk(t)
	if _, err := store.OpenPebble("records", opts); !errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), "MANIFEST-") {
		t.Fatalf("got %v, want a refusal that names the manifest", err)
	}
	_, err := store.Rebuild(opts.FS, "records", "rebuilt")
	noError(t, err)
	wantRecord(t, openPebble(t, "rebuilt", opts), record)
}
