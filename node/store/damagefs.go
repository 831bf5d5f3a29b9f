package store

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// damageFS is a file system that says itself which blocks of a damaged table cannot be read. Pebble finds out, too, but
// each time it then looks for a flipped bit, which keeps a processor busy for a tenth of a second; and until a block is
// cut out, whoever reads or writes near it, or compares an arc, comes by it. So only the first block of a table costs
// that.
type damageFS struct {
	vfs.FS
	damaged sync.Map     // names of tables
	count   atomic.Int32 // of damaged
}

// note remembers that something in a file cannot be read.
func (f *damageFS) note(path string) {
	if _, known := f.damaged.LoadOrStore(filepath.Base(path), true); !known {
		f.count.Add(1)
	}
}

// Unwrap returns the file system below.
func (f *damageFS) Unwrap() vfs.FS { return f.FS }

// Open implements vfs.FS.
func (f *damageFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return file, err
	}
	return &table{File: file, fs: f, name: filepath.Base(name)}, nil
}

// Remove implements vfs.FS.
func (f *damageFS) Remove(name string) error {
	if _, known := f.damaged.LoadAndDelete(filepath.Base(name)); known {
		f.count.Add(-1)
	}
	return f.FS.Remove(name)
}

// table is a file of records that is open for reading.
type table struct {
	vfs.File
	fs   *damageFS
	name string
}

// maxFooter is more than the end of a table takes, the only part of it that is read at once and is no block.
const maxFooter = 64

// ReadAt implements vfs.File.
func (t *table) ReadAt(b []byte, offset int64) (n int, err error) {
	n, err = t.File.ReadAt(b, offset)
	if err != nil || t.fs.count.Load() == 0 || n <= maxFooter {
		return n, err
	}
	if _, damaged := t.fs.damaged.Load(t.name); damaged && !validBlock(b[:n]) {
		return 0, fmt.Errorf("%w: the block at offset %d (%d bytes) of %s is corrupt", pebble.ErrCorruption, offset, n, t.name)
	}
	return n, nil
}

// validBlock reports whether a block of a table agrees with the checksum at its end, the masked CRC-32C of LevelDB's
// format.
func validBlock(b []byte) bool {
	end := len(b) - 4
	c := crc32.Checksum(b[:end], castagnoli)
	return (c>>15|c<<17)+0xa282ead8 == binary.LittleEndian.Uint32(b[end:])
}
