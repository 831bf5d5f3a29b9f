package store_test

import (
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/contract"
)

// originalsFS is a disk with a given amount of free space, on which the store may be a mount point.
type originalsFS struct {
	vfs.FS
	free    uint64
	mounted bool
}

func (f originalsFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: f.free, TotalBytes: 1 << 40}, nil
}

func (f originalsFS) Link(from, to string) error {
	if f.mounted && !strings.HasPrefix(to, "records/") {
		return syscall.EXDEV
	}
	return f.FS.Link(from, to)
}

func contentsOf(t *testing.T, disk vfs.FS, paths []string) (contents []string) {
	t.Helper()
	for _, path := range paths {
		file, err := disk.Open(path)
		noError(t, err)
		content, err := io.ReadAll(file)
		noError(t, err, file.Close())
		contents = append(contents, string(content))
	}
	return contents
}

// A table without a footer is discarded with the intact table beneath it. Both stay on disk, as far as there is space.
func TestDiscardedTablesAreKept(t *testing.T) {
	for _, test := range []struct {
		name, dir      string
		mounted, tight bool
	}{
		{"beside the store", "records-corrupt-tables", false, false},
		{"mount point", "records/records-corrupt-tables", true, false},
		{"space for one table", "records-corrupt-tables", false, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			opts, records := inMemory(manualOptions()), sampleRecords(100)
			opts.ReserveBytes, opts.BallastBytes = 0, 0
			disk := opts.FS
			writeTables(t, opts, records, 1)
			intact := slices.MaxFunc(contentsOf(t, disk, tablesOf(t, disk)), func(a, b string) int { return len(a) - len(b) })
			s := openPebble(t, "records", opts)
			flushOverlapping(t, s, records)
			tables := tablesOf(t, disk)
			noError(t, s.Close())
			path := tables[len(tables)-1]
			flipBit(t, disk, path, layoutOf(t, disk, path).Footer)
			corrupt := contentsOf(t, disk, []string{path})[0]

			limited := originalsFS{disk, 1 << 30, test.mounted}
			if test.tight {
				limited.free = 10 * uint64(len(corrupt))
			}
			opts.FS = limited
			s = openPebble(t, "records", opts)
			s.Internal(contract.InModule{}).SetReplicated(func() bool { return true })
			readAndSalvage(t, s, records)
			wantRepaired(t, s, records)

			names, err := disk.List(test.dir)
			noError(t, err)
			for i, name := range names {
				names[i] = disk.PathJoin(test.dir, name)
			}
			kept := contentsOf(t, disk, names)
			if !slices.Contains(kept, corrupt) || slices.Contains(kept, intact) == test.tight {
				t.Errorf("kept %v; corrupt table: %v, intact table: %v", names, slices.Contains(kept, corrupt), slices.Contains(kept, intact))
			}
		})
	}
}
