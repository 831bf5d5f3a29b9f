package store

import (
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/chordkv/chord/internal/base/platform"
)

// A disk reports a bad sector as an I/O error, and a file system with checksums reports a flipped bit in the same way.
// But so does a loose cable, after which all data is intact. A block therefore counts as corrupt only if it fails both
// before and after a successful read of another file.

// badBlock identifies a block of a table that has been found unreadable.
type badBlock struct {
	table  string
	offset int64
}

// reread handles a read that has failed with the I/O error err. If the block is on a bad sector, the result wraps
// pebble.ErrCorruption.
func (t *table) reread(b []byte, offset int64, err error) (n int, _ error) {
	block := badBlock{t.name, offset}
	if _, known := t.fs.badBlocks.Load(block); !known { // a disk can take many seconds for each attempt
		if n, err = t.File.ReadAt(b, offset); !platform.IsIOError(err) {
			return n, err
		}
		responds := t.fs.diskResponds(t.dir)
		if !responds {
			return n, err
		}
		if n, err = t.File.ReadAt(b, offset); !platform.IsIOError(err) {
			return n, err
		}
		t.fs.badBlocks.Store(block, true)
	}
	return 0, fmt.Errorf("%w: the block at offset %d (%d bytes) of %s is unreadable: %w", pebble.ErrCorruption, offset, len(b), t.name, err)
}

// diskResponds reports whether one of the small files that every database has is readable.
func (f *damageFS) diskResponds(dir string) bool {
	names, err := f.List(dir)
	if err != nil {
		return false
	}
	for _, name := range names {
		if !strings.HasPrefix(name, "OPTIONS-") && !strings.HasPrefix(name, "MANIFEST-") {
			continue
		}
		file, err := f.FS.Open(f.PathJoin(dir, name))
		if err != nil {
			continue
		}
		dropFromPageCache(file)
		_, err = file.ReadAt(make([]byte, 1), 0)
		_ = file.Close() // it was only read
		if err == nil {
			return true
		}
	}
	return false
}

// badBlocksOf returns the blocks of a table that have been found unreadable.
func (f *damageFS) badBlocksOf(table string) (blocks []badBlock) {
	for key := range f.badBlocks.Range {
		if block := key.(badBlock); block.table == table {
			blocks = append(blocks, block)
		}
	}
	return blocks
}
