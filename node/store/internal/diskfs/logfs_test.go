package diskfs

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestOnlyFrequentSmallSyncsPadALog(t *testing.T) {
	for _, test := range []struct{ syncs, bytes, padding int }{
		{PaddingAfter, 10, 0},
		{PaddingAfter + 1, 10, LogPadding},
		{PaddingAfter + 3, 10, LogPadding - 20},
		{PaddingAfter + 1, maxPaddedSync + 1, 0},
	} {
		fs, name := &LogFS{FS: vfs.Default}, filepath.Join(t.TempDir(), "1.log")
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
