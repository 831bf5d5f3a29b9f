package diskfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/slowdisk"
)

// Only a few of many concurrent table reads block in a system call, and that limit does not slow any read down.
func TestReadersOfTablesTakeTurns(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		disk := &slowdisk.FS{FS: vfs.NewMem()}
		if took := readConcurrently(t, disk, 2); took != time.Millisecond {
			t.Errorf("100 reads took %v, want the millisecond that one takes", took)
		}
		if got := disk.MostBlocked(); got != 2 {
			t.Errorf("%d waited at the same time, want 2", got)
		}
	})
}

// Stuck reads do not hold up other reads.
func TestReadersOfTablesDoNotWaitForStuckOnes(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		disk := &slowdisk.FS{FS: vfs.NewMem(), Stuck: 2}
		// A read waits for its turn for at most maxTurn (10 ms), and then for the disk for at most 1 ms.
		if took := readConcurrently(t, disk, 2); took > 20*time.Millisecond {
			t.Errorf("98 reads took %v beside two of a minute", took)
		}
	})
}

// Where every read looks like a miss of the page cache, a compaction does not wait for a turn, but a lookup does.
func TestSequentialReadsOnTmpfsTakeNoTurns(t *testing.T) {
	fd, err := unix.MemfdCreate("table", 0) // a file of tmpfs that needs no mount
	if err != nil {
		t.Skip(err)
	}
	defer unix.Close(fd)
	path := filepath.Join(t.TempDir(), "1.sst")
	if err := os.Symlink(fmt.Sprint("/proc/self/fd/", fd), path); err != nil {
		t.Fatal(err)
	}
	if _, err := unix.Write(fd, []byte("block")); err != nil {
		t.Fatal(err)
	}
	if _, err := unix.Preadv2(fd, [][]byte{{0}}, 0, unix.RWF_NOWAIT); !errors.Is(err, errors.ErrUnsupported) {
		t.Skipf("this kernel does not reject RWF_NOWAIT on tmpfs: %v", err)
	}
	raced.Bubble(t, func(t *testing.T) {
		noTurns := NewDiskFS(vfs.Default, 0, func() {})
		for option, want := range map[vfs.OpenOption]time.Duration{vfs.SequentialReadsOption: 0, vfs.RandomReadsOption: maxTurn} {
			file, err := noTurns.Open(path, option)
			if err != nil {
				t.Fatal(err)
			}
			got, start := make([]byte, 5), time.Now()
			_, err = file.ReadAt(got, 0)
			if err = errors.Join(err, file.Close()); err != nil || string(got) != "block" || time.Since(start) != want {
				t.Errorf("%T: read %q in %v, %v; want a wait of %v", option, got, time.Since(start), err, want)
			}
		}
	})
}

// readConcurrently reads 100 parts of a table concurrently, and returns the time until all reads that are not stuck
// have completed. It opens the table as a scan does, which must not exempt the reads from their turns.
func readConcurrently(t *testing.T, disk *slowdisk.FS, turns int) time.Duration {
	t.Helper()
	writeTable(t, disk.FS, "1.sst", make([]byte, 100))
	file, err := NewDiskFS(disk, turns, func() {}).Open("1.sst", vfs.SequentialReadsOption)
	if err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	var stuck, others sync.WaitGroup
	for i := range int64(100) {
		readers := &others
		if i < disk.Stuck {
			readers = &stuck
		}
		readers.Go(func() {
			if n, err := file.ReadAt(make([]byte, 1), i); n != 1 || err != nil {
				t.Errorf("read %d bytes, %v", n, err)
			}
		})
		if i < disk.Stuck {
			synctest.Wait()
		}
	}
	others.Wait()
	took := time.Since(start)
	stuck.Wait()
	return took
}

// A read returns the same data from the page cache and from the disk, also at the end of a table.
func TestReadsFromPageCacheAndDisk(t *testing.T) {
	path := filepath.Join(t.TempDir(), "1.sst")
	content := make([]byte, 100_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	writeTable(t, vfs.Default, path, content)
	file, err := NewDiskFS(vfs.Default, 1, func() {}).Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for _, cached := range []bool{true, false} {
		for _, r := range [][2]int{{0, 10}, {5000, 50_000}, {99_990, 10}, {99_990, 20}, {100_000, 1}, {10, 0}} {
			if !cached {
				if err := unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
					t.Fatal(err)
				}
			}
			got := make([]byte, r[1])
			n, err := file.ReadAt(got, int64(r[0]))
			want := content[r[0]:min(r[0]+r[1], len(content))]
			if !bytes.Equal(got[:n], want) || (err == io.EOF) != (len(want) < r[1]) || err != nil && err != io.EOF {
				t.Errorf("cached %v: read %d of %d bytes from %d, %v", cached, n, r[1], r[0], err)
			}
		}
	}
}

func writeTable(t *testing.T, fs vfs.FS, name string, content []byte) {
	t.Helper()
	f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.Write(content)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
}
