package diskfs

import (
	"bytes"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// recordingFS creates one recordingFile.
type recordingFS struct {
	vfs.FS
	file *recordingFile
}

func (f recordingFS) Create(string, vfs.DiskWriteCategory) (vfs.File, error) { return f.file, nil }

// recordingFile keeps what it had received when it was last synced or closed.
type recordingFile struct {
	vfs.File
	fault, syncFault error // of Write and of SyncTo
	fullSync         bool
	writes, closes   int
	started, most    int // the bytes whose writeback has started, and the most that one call has started
	received, ended  []byte
}

func (f *recordingFile) Write(p []byte) (int, error) {
	if f.fault != nil {
		return 0, f.fault
	}
	f.writes, f.received = f.writes+1, append(f.received, p...)
	return len(p), nil
}

func (f *recordingFile) Sync() error {
	f.ended = f.received
	return nil
}

func (f *recordingFile) SyncData() error { return f.Sync() }

func (f *recordingFile) SyncTo(length int64) (bool, error) {
	end := min(int(length), len(f.received))
	f.started, f.most = end, max(f.most, end-f.started)
	return f.fullSync, errors.Join(f.Sync(), f.syncFault)
}

func (f *recordingFile) Close() error {
	f.closes++
	return f.Sync()
}

func TestTablesAreWrittenInLargeParts(t *testing.T) {
	const blocks, blockBytes = 100, 4000
	for name, end := range map[string]func(vfs.File) error{
		"Sync": vfs.File.Sync, "SyncData": vfs.File.SyncData, "Close": vfs.File.Close,
		"SyncTo": func(f vfs.File) error {
			_, err := f.SyncTo(blocks * blockBytes)
			return err
		},
	} {
		for _, fault := range []error{nil, errors.New("the disk has failed")} {
			disk := new(recordingFile)
			table, err := NewPaceFS(recordingFS{file: disk}, 1<<20, Load{Busy: func() bool { return false }}).Create("1.sst", FlushCategory)
			var want []byte
			for i := 0; i < blocks && err == nil; i++ {
				block := bytes.Repeat([]byte{byte(i)}, blockBytes)
				want = append(want, block...)
				_, err = table.Write(block)
			}
			if err != nil {
				t.Fatal(err)
			}
			disk.fault = fault
			if err := end(table); !errors.Is(err, fault) {
				t.Errorf("%s: got %v, want %v", name, err, fault)
			}
			if fault != nil && (disk.closes != 1 || table.Close() == nil || disk.closes != 1) {
				t.Errorf("%s: the file was closed %d times after the failure", name, disk.closes)
			}
			if fault == nil && (!bytes.Equal(disk.ended, want) || disk.writes > len(want)/tableBuffer+1) {
				t.Errorf("%s: the disk had %d of %d bytes, from %d writes", name, len(disk.ended), len(want), disk.writes)
			}
		}
	}
}

// A sync of the log waits behind all that has been passed to the disk.
func TestLargeBlockGoesToTheDiskInParts(t *testing.T) {
	want := make([]byte, 16<<20+1)
	for i := range want {
		want[i] = byte(i % 251)
	}
	for fullSync, part := range map[bool]int{false: 512 << 10, true: 4 << 20} {
		disk := &recordingFile{fullSync: fullSync}
		table := newBufferedFile(disk)
		for _, block := range [][]byte{want[:4000], nil, want[4000:]} {
			if n, err := table.Write(block); n != len(block) || err != nil {
				t.Fatalf("wrote %d of %d bytes: %v", n, len(block), err)
			}
		}
		if _, err := table.SyncTo(int64(len(want))); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(disk.ended, want) || disk.most < part || disk.most > part+tableBuffer {
			t.Errorf("the disk has %d of %d bytes, and got up to %d at once, want about %d", len(disk.ended), len(want), disk.most, part)
		}
	}
	fault := errors.New("the disk has failed")
	for _, disk := range []*recordingFile{{fault: fault}, {syncFault: fault}} {
		if n, err := newBufferedFile(disk).Write(want); n == len(want) || !errors.Is(err, fault) {
			t.Errorf("wrote %d bytes to a failed disk: %v", n, err)
		}
	}
}
