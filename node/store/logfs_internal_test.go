package store

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestOnlyFrequentSmallSyncsPadALog(t *testing.T) {
	for _, test := range []struct{ syncs, bytes, padding int }{
		{paddingAfter, 10, 0},
		{paddingAfter + 1, 10, logPadding},
		{paddingAfter + 3, 10, logPadding - 20},
		{paddingAfter + 1, maxPaddedSync + 1, 0},
	} {
		fs, name := &logFS{FS: vfs.Default}, filepath.Join(t.TempDir(), "1.log")
		log := must(fs.Create(name, vfs.WriteCategoryUnspecified))
		var want []byte
		for i := range test.syncs {
			record := bytes.Repeat([]byte{byte(i + 1)}, test.bytes)
			want = append(want, record...)
			must(log.Write(record))
			must(0, log.SyncData())
		}
		if got := must(os.ReadFile(name)); !bytes.Equal(got, append(want, zeros[:test.padding]...)) {
			t.Errorf("%+v: the file has %d bytes, want the log's %d and then the padding", test, len(got), len(want))
		}
		backup := must(fs.Open(name))
		must(log.Write([]byte("written during the backup")))
		if got := must(io.ReadAll(backup)); !bytes.Equal(got, want) {
			t.Errorf("%+v: a backup has copied %d bytes, want the log's %d", test, len(got), len(want))
		}
		must(0, backup.Close())
		must(0, log.Close())
	}
}

func TestPaddedLogIsReplayedAfterACrash(t *testing.T) {
	opts := Manual(DefaultPebbleOptions())
	opts.BallastBytes = 0
	dir, crashed := t.TempDir(), t.TempDir()
	p := must(OpenPebble(dir, opts))
	defer p.Close()
	const records = 2 * paddingAfter
	for i := range records {
		key := fmt.Append(nil, i)
		must(p.Apply([]kv.Record{{Place: ring.Hash(key), Key: key, Version: kv.Version{Time: 1}, Value: key}}))
	}
	var largest int
	for _, file := range must(os.ReadDir(dir)) {
		data, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if !os.IsNotExist(err) { // Pebble deletes obsolete files in the background
			must(0, os.WriteFile(filepath.Join(crashed, file.Name()), must(data, err), 0o600))
			largest = max(largest, len(data))
		}
	}
	if largest < logPadding {
		t.Fatalf("the largest file has %d bytes, so the log was not padded", largest)
	}
	reopened := must(OpenPebble(crashed, opts))
	defer reopened.Close()
	for i := range records {
		key := fmt.Append(nil, i)
		if r, _, err := reopened.Get(key); err != nil || !bytes.Equal(r.Value, key) {
			t.Fatalf("key %s: got %q, %v", key, r.Value, err)
		}
	}
}
