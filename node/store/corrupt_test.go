package store_test

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// The checksum covers every bit of a stored record. A corrupt record is never served, and counts as absent for the
// other methods. The next Apply replaces it, even with an older version.
func TestCorruptRecord(t *testing.T) {
	for _, history := range []kv.History{"", kv.History("\x01" + strings.Repeat("h", 41))} {
		for _, expires := range []int64{0, 7} {
			if (history == "" || expires == 0) && !testtier.Full() {
				continue
			}
			r := put("key", "value", 5)
			r.History, r.Expires = history, expires
			if history != "" && expires != 0 {
				r.Receipts = "re"
			}
			testCorruptRecord(t, r)
		}
	}
}

func testCorruptRecord(t *testing.T, r kv.Record) {
	s := openPebble(t, "records", inMemory(manualOptions()))
	apply(t, s, put("other", "sound", 1), r)
	diskKey := store.DiskKey(r.Key)
	sound, err := s.Raw(diskKey)
	if err != nil {
		t.Fatal(err)
	}
	other := summary([]kv.Entry{entry("other", 1)})
	spoilt := [][]byte{{}, sound[:1], sound[:len(sound)-1], append(bytes.Clone(sound), 0)}
	for bit := range 8 * len(sound) {
		flipped := bytes.Clone(sound)
		flipped[bit/8] ^= 1 << (bit % 8)
		spoilt = append(spoilt, flipped)
	}
	moved, err := s.Raw(store.DiskKey([]byte("other"))) // a valid record, but of another key
	if err != nil {
		t.Fatal(err)
	}
	spoilt = append(spoilt, moved)
	for _, raw := range spoilt {
		if err := s.SetRaw(diskKey, raw); err != nil {
			t.Fatal(err)
		}
		before := s.CorruptRecords()
		if got, ok, err := s.GetAt(r.Place, r.Key); ok || !errors.Is(err, kv.ErrCorrupt) {
			t.Errorf("%x: got %+v, %v, want kv.ErrCorrupt", raw, got, err)
		}
		if v, err := s.VersionAt(r.Place, r.Key); err != nil || !v.IsZero() {
			t.Errorf("%x: got version %v, %v", raw, v, err)
		}
		entries, err := s.List(ring.FullArc(), kv.Cursor{}, 10)
		if err != nil || len(entries) != 1 || string(entries[0].Key) != "other" {
			t.Errorf("%x: listed %v, %v", raw, entries, err)
		}
		if sums, err := s.Digest([]ring.Arc{ring.FullArc()}); err != nil || sums[0] != other {
			t.Errorf("%x: got digest %+v, %v", raw, sums, err)
		}
		if n, err := s.Drop([]kv.Entry{{Place: r.Place, Key: r.Key, Version: r.Version}, {Place: r.Place, Key: r.Key}}); n != 0 || err != nil {
			t.Errorf("%x: dropped %d, %v", raw, n, err)
		}
		if got := s.CorruptRecords() - before; got < 4 {
			t.Errorf("%x: counted %d corrupt reads", raw, got)
		}
	}
	older := put("key", "from another replica", 3)
	if got := apply(t, s, older); got[0] != older.Version {
		t.Errorf("got version %v, want %v", got[0], older.Version)
	}
	if got, ok := get(t, s, "key"); !ok || !equal(got, older) {
		t.Errorf("got %+v, %v", got, ok)
	}
	noError(t, s.Recount())
	wantTree(t, s, 2)
}

// The key of a corrupt record appears neither in the log nor in the error, which the caller may log.
func TestCorruptRecordIsLoggedByItsPlace(t *testing.T) {
	var log bytes.Buffer // the store writes one line, in Get
	opts := manualOptions()
	opts.Log = zerolog.New(&log)
	s := openPebble(t, t.TempDir(), opts)
	r := put("treasure", "value", 1)
	apply(t, s, r)
	if err := s.SetRaw(store.DiskKey(r.Key), []byte("spoilt")); err != nil {
		t.Fatal(err)
	}
	_, _, err := s.GetAt(r.Place, r.Key)
	if err == nil {
		t.Fatal("a spoilt record is served")
	}
	for _, text := range []string{log.String(), err.Error()} {
		if !strings.Contains(text, r.Place.String()) || strings.Contains(text, "treasure") || strings.Contains(text, hex.EncodeToString(r.Key)) {
			t.Errorf("got %s", text)
		}
	}
}

// TestCorruptOwnData corrupts the first block of a table, which holds the store's metadata: the hash tree, its journal
// and the time index. The store rebuilds them.
func TestCorruptOwnData(t *testing.T) {
	dir := t.TempDir()
	s := openPebble(t, dir, manualOptions())
	records := ringOrder(1000)
	apply(t, s, records...)
	deleted := kv.Record{Place: records[999].Place, Key: records[999].Key, Version: version(5000), Tombstone: true}
	apply(t, s, deleted)
	if err := errors.Join(s.Compact(), s.Close()); err != nil {
		t.Fatal(err)
	}
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatal(tables, err)
	}
	content, err := os.ReadFile(tables[0])
	if err != nil {
		t.Fatal(err)
	}
	content[100] ^= 0xff
	if err := os.WriteFile(tables[0], content, 0o600); err != nil {
		t.Fatal(err)
	}

	for start := range 3 { // with the corrupt block, after its removal, and at the next start
		s = openPebble(t, dir, manualOptions())
		if start == 1 {
			noError(t, s.Salvage())
		}
		sound := 0
		for _, r := range records[:999] {
			got, ok, err := s.GetAt(r.Place, r.Key)
			switch {
			case err == nil && ok && equal(got, r):
				sound++
			case !errors.Is(err, kv.ErrCorrupt):
				t.Fatalf("got %+v, %v, %v, want %+v or a corrupt record", got, ok, err, r)
			}
		}
		if sound < 100 {
			t.Errorf("%d of 999 records can be read", sound)
		}
		if got, ok := get(t, s, string(deleted.Key)); !ok || !got.Tombstone {
			t.Errorf("the deleted key: got %+v, %v", got, ok)
		}
		sums, err := s.Digest([]ring.Arc{ring.FullArc()})
		if n := s.Stats(); err != nil || n.Records != int64(sums[0].Count) || n.Records < int64(sound)+1-100 || n.Tombstones != 1 {
			t.Errorf("got %+v, digest %+v, %v; %d records and a tombstone can be read", n, sums, err, sound)
		}
		apply(t, s, put("new", "value", 6000))
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// spoilTables overwrites a few bytes in each large table of an open store. The store must use manualOptions, because a
// compaction could have read the block already, and would then replace the table with an intact one.
func spoilTables(t *testing.T, disk vfs.FS, at int64) {
	t.Helper()
	names, err := disk.List("records")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if !strings.HasSuffix(name, ".sst") {
			continue
		}
		file, err := disk.OpenReadWrite("records/"+name, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if info, err := file.Stat(); err != nil || info.Size() < 100_000 {
			continue
		}
		if _, err := file.WriteAt([]byte("spoilt"), at); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(file.Sync(), file.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// Metadata can become corrupt while the store runs, and only Pebble's compactions may ever read it. The store removes
// the corrupt block, and the metadata is complete after the next start, even after a power failure.
func TestOwnDataIsSpoiltWhileOpen(t *testing.T) {
	disk, opts := newCutDisk(), manualOptions()
	opts.FS, opts.CacheBytes = disk, 0
	s := openPebble(t, "records", opts)
	var records []kv.Record
	for i := range 5000 {
		records = append(records, tombstone(fmt.Sprint("key-", i), i+1))
	}
	apply(t, s, records...)
	if err := s.Compact(); err != nil {
		t.Fatal(err)
	}
	spoilTables(t, disk, 30_000)          // in the first quarter of the tombstone index, which is a third of the data
	apply(t, s, tombstone("key-0", 6000)) // otherwise there is nothing to compact
	salvageAfterCompaction(t, s)
	if _, err := s.Tombstones(math.MaxUint64, kv.Entry{}, len(records)); err != nil {
		t.Error(err)
	}
	opts.FS = disk.CrashClone(vfs.CrashCloneCfg{})
	after := openPebble(t, "records", opts)
	if err := errors.Join(indexError(after), treeError(after)); err != nil {
		t.Error(err)
	}
	wantTree(t, after, len(records))
}

// The records of a corrupt block count as absent until they are rewritten. All other records of the table are served.
func TestCorruptTable(t *testing.T) {
	dir := t.TempDir()
	records := ringOrder(1000)
	rng := rand.NewChaCha8([32]byte{})
	for i := range records { // few records per block, because Pebble searches for the flipped bit at every read
		records[i].Value = make([]byte, 5000)
		_, _ = rng.Read(records[i].Value) // never fails
	}
	s := openPebble(t, dir, manualOptions())
	apply(t, s, records...)
	if err := errors.Join(s.Compact(), s.Close()); err != nil {
		t.Fatal(err)
	}
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatal(tables, err)
	}
	content, err := os.ReadFile(tables[0])
	if err != nil {
		t.Fatal(err)
	}
	content[len(content)/3] ^= 0xff
	if err := os.WriteFile(tables[0], content, 0o600); err != nil {
		t.Fatal(err)
	}

	s = openPebble(t, dir, manualOptions())
	var lost []kv.Record
	for _, r := range records {
		got, ok, err := s.GetAt(r.Place, r.Key)
		switch {
		case errors.Is(err, kv.ErrCorrupt):
			lost = append(lost, r)
		case err != nil || !ok || !equal(got, r):
			t.Fatalf("got %+v, %v, %v, want %+v", got, ok, err, r)
		}
	}
	if len(lost) == 0 || len(lost) > len(records)/20 {
		t.Fatalf("a damaged block took %d records", len(lost))
	}
	for _, r := range lost { // the range is listed as lost before any call below omits its records
		if !slices.ContainsFunc(s.Lost(), func(arc ring.Arc) bool { return arc.Contains(r.Place) }) {
			t.Fatalf("%v cannot be read, and is not in %v", r.Place, s.Lost())
		}
	}
	entries, err := s.List(ring.FullArc(), kv.Cursor{}, len(records))
	if err != nil || len(entries) > len(records)-len(lost) || len(entries) < len(records)-4*len(lost) {
		t.Errorf("listed %d of %d, %v; %d are lost", len(entries), len(records), err, len(lost))
	}
	sums, err := s.Digest([]ring.Arc{ring.FullArc()})
	if n := int(sums[0].Count); err != nil || n > len(records)-len(lost) || n < len(records)-4*len(lost) {
		t.Errorf("got digest %+v, %v of %d records; %d are lost", sums, err, len(records), len(lost))
	}
	for _, r := range lost { // a key range that ends in the corrupt block
		arc := ring.Arc{After: r.Place.Prev(), Through: r.Place}
		entries, err := s.List(arc, kv.Cursor{}, 10)
		sums, digestErr := s.Digest([]ring.Arc{arc})
		if err != nil || digestErr != nil || len(entries) > 0 || sums[0] != (kv.Summary{}) {
			t.Fatalf("of a record that is lost: listed %v (%v), digest %v (%v)", entries, err, sums, digestErr)
		}
	}
	if got := apply(t, s, lost...); got[0] != lost[0].Version {
		t.Errorf("got version %v, want %v", got[0], lost[0].Version)
	}
	for _, r := range lost {
		if got, ok := get(t, s, string(r.Key)); !ok || !equal(got, r) {
			t.Fatalf("got %+v, %v, want %+v", got, ok, r)
		}
	}
	noError(t, s.Salvage())
	refill(t, s, lost)
	wantTree(t, s, len(records))
	if s.Metrics().CorruptRecords == 0 {
		t.Error("nothing was counted")
	}
}

// After a crash, a store does not open if its log is corrupt before the end, because the later writes were acknowledged
// too. This also holds for the first log of a new store.
func TestDamagedLog(t *testing.T) {
	dir := t.TempDir()
	s := openPebble(t, dir, manualOptions())
	for i := range 200 {
		key := fmt.Appendf(nil, "key %d", i)
		apply(t, s, kv.Record{Place: ring.Hash(key), Key: key, Value: make([]byte, 500), Version: kv.Version{Time: 1 << 16, Origin: 1}})
	}
	// Pebble deletes the files of the store's first opening in the background. They must not vanish during a copy.
	waitFor(t, func() bool {
		logs, _ := filepath.Glob(filepath.Join(dir, "*.log")) // fails only for an invalid pattern
		options, _ := filepath.Glob(filepath.Join(dir, "OPTIONS-*"))
		return len(logs) == 1 && len(options) == 1
	})
	for seed := range uint64(20) {
		crashed := t.TempDir()
		if err := os.CopyFS(crashed, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		logs, err := filepath.Glob(filepath.Join(crashed, "*.log"))
		if err != nil || len(logs) != 1 {
			t.Fatalf("logs %v (%v), want one", logs, err)
		}
		log, err := os.ReadFile(logs[0])
		if err != nil {
			t.Fatal(err)
		}
		at := rand.New(rand.NewPCG(seed, 0)).IntN(len(bytes.TrimRight(log, "\x00")) / 2) // without the padding
		log[at] ^= 1 << (seed % 8)
		if err := os.WriteFile(logs[0], log, 0o644); err != nil {
			t.Fatal(err)
		}
		damaged, err := store.OpenPebble(crashed, manualOptions())
		if err == nil {
			err = fmt.Errorf("%d records are left (closed: %v)", damaged.Stats().Records, damaged.Close())
		}
		if !errors.Is(err, kv.ErrCorrupt) {
			t.Errorf("byte %d of %d is damaged: got %v, want that it is corrupt", at, len(log), err)
		}
	}
}
