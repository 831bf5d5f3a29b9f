package diskfs

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// TestPaceOfTables checks how long it takes to write a table of the size of a memtable.
func TestPaceOfTables(t *testing.T) {
	testtier.FullOnly(t)
	const size, block = 32 << 20, 32 << 10
	for _, tt := range []struct {
		name      string
		category  vfs.DiskWriteCategory
		filled    time.Duration // how long the memtable took to fill
		idle      bool          // no write is waiting for the disk
		sublevels int
		want      time.Duration
	}{
		{name: "flush", category: FlushCategory, filled: 10 * time.Second, want: 5 * time.Second},
		{name: "flush under heavy load", category: FlushCategory, filled: time.Second, want: time.Second / 2},
		{name: "flush after a pause", category: FlushCategory, filled: time.Hour, want: size / block * maxPause},
		{name: "flush at rest", category: FlushCategory, filled: 10 * time.Second, idle: true},
		{name: "flush beside compactions that are behind", category: FlushCategory, filled: 10 * time.Second, sublevels: 9, want: 5 * time.Second},
		{name: "compaction", category: CompactionCategory, filled: 10 * time.Second, want: 10 * time.Second},
		{name: "compaction of two sublevels", category: CompactionCategory, filled: 10 * time.Second, sublevels: 2, want: 10 * time.Second},
		{name: "compaction of five", category: CompactionCategory, filled: 10 * time.Second, sublevels: 5, want: 10 * time.Second / 8},
		{name: "compaction of a hundred", category: CompactionCategory, filled: 10 * time.Second, sublevels: 100},
		{name: "compaction at rest", category: CompactionCategory, filled: 10 * time.Second, idle: true},
		{name: "something else", category: vfs.WriteCategoryUnspecified, filled: 10 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				fs := NewPaceFS(vfs.NewMem(), size, func() bool { return !tt.idle }, func() int { return tt.sublevels })
				create := func(name string, category vfs.DiskWriteCategory) vfs.File {
					file, err := fs.Create(name, category)
					if err != nil {
						t.Fatal(err)
					}
					return file
				}
				log := create("1.log", vfs.WriteCategoryUnspecified)
				time.Sleep(tt.filled)
				if err := log.Close(); err != nil {
					t.Fatal(err)
				}
				if _, err := fs.ReuseForWrite("1.log", "2.log", vfs.WriteCategoryUnspecified); err != nil {
					t.Fatal(err)
				}
				table, start := create("3.sst", tt.category), time.Now()
				for range size / block {
					if n, err := table.Write(make([]byte, block)); n != block || err != nil {
						t.Fatalf("wrote %d bytes: %v", n, err)
					}
				}
				if took := time.Since(start); took > tt.want || took < tt.want-minPause {
					t.Errorf("took %v, want %v", took, tt.want)
				}
			})
		})
	}
}
