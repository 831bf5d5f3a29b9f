package store

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/base/platform"
)

// damageFS is a file system that verifies block checksums itself, in tables that are known to be corrupt. Pebble also
// detects a corrupt block, but each time it then searches the block for a flipped bit, which costs about 100 ms of CPU
// time. Until salvage has removed the block, every nearby read, write and digest reads the block again. With damageFS,
// only the first corrupt read of a table pays for the search.
//
// It also reports a bad sector as corruption; see badsector.go.
type damageFS struct {
	vfs.FS
	damaged sync.Map               // set of the file names of corrupt tables
	count   atomic.Int32           // number of entries in damaged
	latest  atomic.Pointer[string] // the name that was last added to damaged

	badBlocks sync.Map // set of badBlock
	failures  failures
}

// note records that the file at path is corrupt.
func (f *damageFS) note(path string) {
	f.latest.Store(new(filepath.Base(path)))
	_, known := f.damaged.LoadOrStore(filepath.Base(path), true)
	if !known {
		f.count.Add(1)
	}
}

// LastCorruptFile returns the path of the table in which the store has last found corruption. It is empty if the store
// has found no corrupt table since it was opened.
func (p *Pebble) LastCorruptFile() string {
	if name := p.damage.latest.Load(); name != nil {
		return p.fs.PathJoin(p.dir, *name)
	}
	return ""
}

// Unwrap returns the underlying file system.
func (f *damageFS) Unwrap() vfs.FS { return f.FS }

// Open implements vfs.FS.
func (f *damageFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return file, err
	}
	return &table{File: file, fs: f, dir: f.PathDir(name), name: filepath.Base(name)}, nil
}

// Remove implements vfs.FS.
func (f *damageFS) Remove(name string) error {
	_, known := f.damaged.LoadAndDelete(filepath.Base(name))
	if known {
		f.count.Add(-1)
	}
	for _, block := range f.badBlocksOf(filepath.Base(name)) {
		f.badBlocks.Delete(block)
	}
	return f.FS.Remove(name)
}

// table is an SSTable that is open for reading.
type table struct {
	vfs.File
	fs   *damageFS
	dir  string
	name string
}

// maxFooter exceeds the size of a table's footer. The footer is the only part of a table that is read in one piece but
// is not a block with a checksum.
const maxFooter = 64

// ReadAt implements vfs.File.
func (t *table) ReadAt(b []byte, offset int64) (n int, err error) {
	n, err = t.File.ReadAt(b, offset)
	if err != nil {
		if platform.IsIOError(err) {
			n, err = t.reread(b, offset, err)
		}
		t.fs.failures.note(err)
	}
	if err != nil || t.fs.count.Load() == 0 || n <= maxFooter {
		return n, err
	}
	if _, damaged := t.fs.damaged.Load(t.name); damaged && !validBlock(b[:n]) {
		return 0, fmt.Errorf("%w: the block at offset %d (%d bytes) of %s is corrupt", pebble.ErrCorruption, offset, n, t.name)
	}
	return n, nil
}

// validBlock reports whether a table block matches the checksum at its end, which is the masked CRC-32C of LevelDB's
// format.
func validBlock(b []byte) bool {
	end := len(b) - 4
	return maskedChecksum(b[:end]) == binary.LittleEndian.Uint32(b[end:])
}
