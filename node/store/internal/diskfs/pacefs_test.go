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
		work      time.Duration // that the table takes without pauses
		overload  bool
		sublevels int
		want      time.Duration
	}{
		{name: "flush", category: FlushCategory, filled: 10 * time.Second, want: 5 * time.Second},
		{name: "flush under heavy load", category: FlushCategory, filled: time.Second, want: time.Second / 2},
		{name: "flush after a pause", category: FlushCategory, filled: time.Hour, want: size / block * maxPause},
		{name: "flush at rest", category: FlushCategory, filled: 10 * time.Second, idle: true},
		{name: "flush beside compactions that are behind", category: FlushCategory, filled: 10 * time.Second, sublevels: 9, want: 5 * time.Second},
		{name: "flush with some work", category: FlushCategory, filled: 10 * time.Second, work: 2 * time.Second, want: 5 * time.Second},
		{name: "flush that is behind", category: FlushCategory, filled: time.Second, work: 2 * time.Second, want: 2 * time.Second},
		{name: "flush under overload", category: FlushCategory, filled: time.Second, overload: true, want: time.Second / 2},
		{name: "compaction", category: CompactionCategory, filled: 10 * time.Second, want: 10 * time.Second},
		{name: "compaction of two sublevels", category: CompactionCategory, filled: 10 * time.Second, sublevels: 2, want: 10 * time.Second},
		{name: "compaction of five", category: CompactionCategory, filled: 10 * time.Second, sublevels: 5, want: 10 * time.Second / 8},
		{name: "compaction of a hundred", category: CompactionCategory, filled: 10 * time.Second, sublevels: 100},
		{name: "compaction under overload", category: CompactionCategory, filled: 2 * time.Second, overload: true, sublevels: 6, want: 8 * time.Second},
		{name: "compaction of eleven under overload", category: CompactionCategory, filled: 2 * time.Second, overload: true, sublevels: 11, want: time.Second / 4},
		{name: "compaction at rest", category: CompactionCategory, filled: 10 * time.Second, idle: true},
		{name: "something else", category: vfs.WriteCategoryUnspecified, filled: 10 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				fs := NewPaceFS(vfs.NewMem(), size, Load{
					Busy:       func() bool { return !tt.idle },
					Overloaded: func() bool { return tt.overload },
					Sublevels:  func() int { return tt.sublevels },
				})
				create := func(name string, category vfs.DiskWriteCategory) vfs.File {
					file, err := fs.Create(name, category)
					if err != nil {
						t.Fatal(err)
					}
					return file
				}
				log := create("1.log", vfs.WriteCategoryUnspecified)
				// An earlier flush must not count toward the next one.
				if _, err := create("0.sst", FlushCategory).Write(make([]byte, size)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(tt.filled)
				if err := log.Close(); err != nil {
					t.Fatal(err)
				}
				if _, err := fs.ReuseForWrite("1.log", "2.log", vfs.WriteCategoryUnspecified); err != nil {
					t.Fatal(err)
				}
				table, start := create("3.sst", tt.category), time.Now()
				for range size / block {
					time.Sleep(tt.work / (size / block))
					if n, err := table.Write(make([]byte, block)); n != block || err != nil {
						t.Fatalf("wrote %d bytes: %v", n, err)
					}
				}
				if took := time.Since(start); took > tt.want+min(tt.work, 2*minPause) || took < tt.want-minPause {
					t.Errorf("took %v, want %v", took, tt.want)
				}
			})
		})
	}
}
