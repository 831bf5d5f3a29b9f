package store_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

// withReceipts returns r with a history and receipts of n bytes.
func withReceipts(r kv.Record, n int) kv.Record {
	r.History, r.Receipts = kv.History("").With(kv.Outcome{Version: r.Version}), kv.Receipts(strings.Repeat("r", n))
	return r
}

func TestLargestReceipts(t *testing.T) {
	stores(t, func(t *testing.T, s kv.Store) {
		for _, r := range []kv.Record{put("value", "v", 1), tombstone("deleted", 1)} {
			r = withReceipts(r, kv.MaxReceiptsBytes)
			apply(t, s, r)
			if got, _ := get(t, s, string(r.Key)); !equal(got, r) {
				t.Errorf("%s: got %d bytes of receipts and the value %q", r.Key, len(got.Receipts), got.Value)
			}
		}
	})
}

func TestReceiptsCountAsMemory(t *testing.T) {
	s := store.NewMemoryIn(store.NewCapacity(1 << 30))
	apply(t, s, withReceipts(tombstone("key", 1), 10_000))
	if stats := s.Stats(); stats.MemoryBytes < 10_000 || stats.TombstoneBytes < 10_000 {
		t.Errorf("with receipts: %+v", stats)
	}
	apply(t, s, tombstone("key", 2))
	if stats := s.Stats(); stats.MemoryBytes > 1000 {
		t.Errorf("without receipts: %+v", stats)
	}
}

// openWithReceipts opens a data directory and its store as a server does.
func openWithReceipts(t *testing.T, path string) (*store.Dir, *store.Pebble) {
	t.Helper()
	d, opts := openDir(t, path, dirOptions()), smallOptions()
	opts.BeforeReceipts = d.AllowReceipts
	opts.BeforeRedo = func() error { return d.RaiseFormat(0) }
	return d, openPebble(t, d.RecordsPath(), opts)
}

func closeBoth(t *testing.T, d *store.Dir, p *store.Pebble) {
	t.Helper()
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	closeDir(t, d)
}

func wantFormat(t *testing.T, path string, want int) {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(path, "chord.json"))
	if err != nil || !bytes.Contains(content, fmt.Appendf(nil, `"format": %d,`, want)) {
		t.Errorf("%v, want format %d in %s", err, want, content)
	}
}

func TestReceiptsRaiseFormat(t *testing.T) {
	path := t.TempDir()
	d, p := openWithReceipts(t, path)
	apply(t, p, put("plain", "v", 1))
	wantFormat(t, path, 6)
	r := withReceipts(put("key", "v", 1), 10)
	if _, err := p.Replace([]kv.Record{r}, []kv.Version{{}}); err != nil {
		t.Fatal(err)
	}
	wantFormat(t, path, 7)

	backup, restored := filepath.Join(path, "backup"), t.TempDir()
	if err := errors.Join(d.Backup(p, backup, start), store.Restore(t.Context(), backup, restored, new(atomic.Int64))); err != nil {
		t.Fatal(err)
	}
	d, p = openWithReceipts(t, restored)
	if err := errors.Join(d.SetCluster([16]byte{1}), d.Refound([16]byte{2})); err != nil {
		t.Fatal(err)
	}
	wantFormat(t, restored, 7)
	if got, _ := get(t, p, "key"); !equal(got, r) {
		t.Errorf("restored %+v, want %+v", got, r)
	}
}

func TestReceiptsNeedFormat(t *testing.T) {
	opts := smallOptions()
	opts.BeforeReceipts = func() error { return syscall.ENOSPC }
	p := openPebble(t, t.TempDir(), opts)
	if _, err := p.Apply([]kv.Record{withReceipts(put("key", "v", 1), 10)}); !errors.Is(err, kv.ErrStoreFull) {
		t.Errorf("got %v, want ErrStoreFull", err)
	}
	if got, ok := get(t, p, "key"); ok {
		t.Errorf("stored %+v", got)
	}
}

func TestDowngrade(t *testing.T) {
	path, backup := t.TempDir(), filepath.Join(t.TempDir(), "backup")
	downgrade := func(path string) (bool, error) { return store.Downgrade(t.Context(), path, new(atomic.Int64)) }
	d, p := openWithReceipts(t, path)
	records := []kv.Record{put("plain", "v", 1), withReceipts(lease("expiring", "v", 2, 40), 10), withReceipts(tombstone("deleted", 3), 10)}
	apply(t, p, records...)
	if err := d.Backup(p, backup, start); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]string{path: "in use", backup: "is a backup", t.TempDir(): "not a data directory"} {
		if _, err := downgrade(dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	closeBoth(t, d, p)

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := store.Downgrade(canceled, path, new(atomic.Int64)); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
	wantFormat(t, path, 7)
	for _, want := range []bool{true, false} {
		if converted, err := downgrade(path); converted != want || err != nil {
			t.Errorf("got %v, %v, want %v", converted, err, want)
		}
		wantFormat(t, path, 6)
	}
	if r, err := store.Inspect(t.Context(), path, new(atomic.Int64)); err != nil || r.Corrupt != 0 || r.Tree != "" {
		t.Errorf("got %+v, %v", r, err)
	}
	d, p = openWithReceipts(t, path)
	for _, want := range records {
		want.Receipts = ""
		if got, _ := get(t, p, string(want.Key)); !equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}

	// A record that cannot be read may have receipts.
	apply(t, p, withReceipts(put("key", "v", 1), 10))
	if err := p.SetRaw(store.DiskKey([]byte("key")), []byte("garbage")); err != nil {
		t.Fatal(err)
	}
	closeBoth(t, d, p)
	if _, err := downgrade(path); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
	wantFormat(t, path, 7)
}

// A stream raises the format even without receipts, and prevents a downgrade until it is deleted.
func TestDowngradeRefusesStreams(t *testing.T) {
	path := t.TempDir()
	d, p := openWithReceipts(t, path)
	log := put("log", "v", 1)
	log.Form = kv.Stream
	apply(t, p, log)
	closeBoth(t, d, p)
	if _, err := store.Downgrade(t.Context(), path, new(atomic.Int64)); err == nil || !strings.Contains(err.Error(), `streams (1, including ["log"])`) {
		t.Errorf("got %v", err)
	}
	wantFormat(t, path, 7)

	d, p = openWithReceipts(t, path)
	apply(t, p, tombstone("log", 2))
	closeBoth(t, d, p)
	if converted, err := store.Downgrade(t.Context(), path, new(atomic.Int64)); !converted || err != nil {
		t.Errorf("got %v, %v", converted, err)
	}
}

// A journal or a log raises the directory and its backups to format 8, and prevents a downgrade until it is finished.
func TestFormat8(t *testing.T) {
	journal, head := put(string(kv.JournalOf([]byte("{tag}key"))), "changes", 1), put("board", "\x02pagesid8"+redo.LogMarker+"log", 1)
	journal.Flags, head.Form = redo.JournalFlags, kv.SortedSet
	for _, r := range []kv.Record{journal, head} {
		path, restored := t.TempDir(), t.TempDir()
		d, p := openWithReceipts(t, path)
		kept := withReceipts(put("key", "v", 1), 10)
		apply(t, p, kept)
		wantFormat(t, path, 7)
		apply(t, p, r)
		wantFormat(t, path, 8)
		backup := filepath.Join(path, "backup")
		err := errors.Join(d.RaiseFormat(2), d.RaiseFormat(1), d.Backup(p, backup, start), store.Restore(t.Context(), backup, restored, new(atomic.Int64)))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := store.Downgrade(t.Context(), restored, new(atomic.Int64)); err == nil || !strings.Contains(err.Error(), "chord data-format 7") {
			t.Errorf("%q: got %v, want a refusal with advice", r.Key, err)
		}
		wantFormat(t, restored, 8)

		d, p = openWithReceipts(t, restored)
		if got := d.FormatStep(); got != 2 {
			t.Errorf("the restored directory has step %d, want 2", got)
		}
		apply(t, p, tombstone(string(r.Key), 2))
		closeBoth(t, d, p)
		if converted, err := store.Downgrade(t.Context(), restored, new(atomic.Int64)); !converted || err != nil {
			t.Errorf("got %v, %v", converted, err)
		}
		wantFormat(t, restored, 7)
		d, p = openWithReceipts(t, restored)
		if got, _ := get(t, p, "key"); !equal(got, kept) || d.FormatStep() != 0 {
			t.Errorf("got %+v and step %d, want %+v and step 0", got, d.FormatStep(), kept)
		}
	}
}

// Only a directory whose records fit the server's limits in format 8 returns to that format.
func TestFormat9(t *testing.T) {
	large, long := put("large", strings.Repeat("v", 1<<20+1), 1), put(strings.Repeat("k", 1025), "v", 1)
	journal, held := put(string(kv.JournalOf([]byte("{tag}key"))), "changes", 1), dataformat.Upgraded.Next(dataformat.Held)
	for _, c := range []struct {
		record         kv.Record
		step           dataformat.Step
		flags, refusal string
	}{
		{large, held, "", `"large"`},
		{large, held, `{"max_key_bytes":1024,"max_value_bytes":2000000}`, ""},
		{long, held, "", `"kkkk`},
		{put(keyspace.PagePrefix+"{tag}collectnpage-id.", string(large.Value), 1), held, "", "including an element of a collection)"},
		{tombstone(string(long.Key), 1), dataformat.Upgraded, "", ""},
		{journal, dataformat.Upgraded, "", "unfinished changes"},
		{journal, held, "", ""},
	} {
		path := t.TempDir()
		d, p := openWithReceipts(t, path)
		apply(t, p, c.record)
		err := errors.Join(d.RaiseFormat(uint64(dataformat.Upgraded)), d.RaiseFormat(uint64(c.step)), d.RaiseFormat(1))
		if c.flags != "" {
			err = errors.Join(err, d.Keep(dataformat.SizesFile, []byte(c.flags)))
		}
		if err != nil {
			t.Fatal(err)
		}
		closeBoth(t, d, p)
		converted, err := store.Downgrade(t.Context(), path, new(atomic.Int64))
		if converted != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%.20q: got %v, want %q", c.record.Key, err, c.refusal)
		}
		wantFormat(t, path, map[bool]int{true: 8, false: 9}[converted])
		if step := openDir(t, path, dirOptions()).FormatStep(); converted && step != uint64(dataformat.Active) {
			t.Errorf("the downgraded directory has step %d", step)
		}
	}
}
