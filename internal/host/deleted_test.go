package host

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

func TestDeletedFilesAreNoticed(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not let another program delete the store's open files")
	}
	memnet.Bubble(t, func(t *testing.T) {
		w, cfg := &examinedRing{t: t}, onDisk(t)
		first := w.start(cfg, 1)
		put(t, cfg.Listen, "key", "value")
		first.crash()
		p := w.start(cfg, 1) // which flushes the log to a table
		wantMissing := func(path string, want bool) {
			t.Helper()
			time.Sleep(3 * time.Second)
			seen, err := p.peers.Observe(t.Context(), cfg.Listen, new(chordv1.ObserveRequest))
			mustSucceed(t, err)
			if got := fmt.Sprint(seen.GetTroubles()); strings.Contains(got, path) != want || isDeleted(path) != want {
				t.Fatalf("got the troubles %s; want %s to be missing: %v", got, path, want)
			}
			wantValue(t, cfg.Listen, "key", "value")
		}
		identity := filepath.Join(cfg.Data, "chord.json")
		wantMissing(identity, false)
		mustSucceed(t, os.Mkdir(identity+".tmp", 0o700)) // so that the file cannot be rewritten
		mustSucceed(t, os.Remove(identity))
		wantMissing(identity, true)
		mustSucceed(t, os.Remove(identity+".tmp"))
		wantMissing(identity, false)

		tables, err := filepath.Glob(filepath.Join(cfg.Data, "records", "*.sst"))
		mustSucceed(t, err)
		table, moved := tables[len(tables)-1], filepath.Join(cfg.Data, "moved")
		mustSucceed(t, os.Rename(table, moved))
		wantMissing(table, true)
		mustSucceed(t, os.Rename(moved, table))
		wantMissing(table, false)
	})
}
