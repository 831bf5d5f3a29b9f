package diskfs

import (
	"bufio"
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableBuffer is the size of the writes to a table. Pebble writes each block of a few kilobytes by itself, and the system
// calls for those would take a third of a compaction's CPU time.
const tableBuffer = 128 << 10

// blockPart is how much of a large block goes to the disk at a time. Pebble starts the writeback only between blocks, and
// a large value is one block. A sync of the log would wait behind all of it, once for each table that is being written.
const blockPart = 512 << 10

// syncedBlockPart replaces blockPart where each part costs a full sync, which is the case on all file systems but ext.
const syncedBlockPart = 4 << 20

// bufferedFile is a table that is being written. Pebble only appends to it, and syncs it before anything reads it.
type bufferedFile struct {
	vfs.File
	buffer *bufio.Writer
	size   int64 // including the buffer
	close  func() error
}

func newBufferedFile(file vfs.File) *bufferedFile {
	return &bufferedFile{File: file, buffer: bufio.NewWriterSize(file, tableBuffer), close: sync.OnceValue(file.Close)}
}

// Write implements vfs.File.
func (f *bufferedFile) Write(p []byte) (done int, err error) {
	for part := blockPart; ; {
		n, err := f.buffer.Write(p[done:min(done+part, len(p))])
		done, f.size = done+n, f.size+int64(n)
		if err != nil || done == len(p) {
			return done, err
		}
		// SyncTo waits for the previous part. It stops before the last page, which the next write would dirty again.
		fullSync, err := f.SyncTo(f.size / tableBuffer * tableBuffer)
		if err != nil {
			return done, err
		}
		if fullSync {
			part = syncedBlockPart
		}
	}
}

// flush closes the file if it fails. Pebble does not after a failed sync, so a full disk would never get the space back.
func (f *bufferedFile) flush() error {
	if err := f.buffer.Flush(); err != nil {
		return errors.Join(err, f.close())
	}
	return nil
}

// Sync implements vfs.File.
func (f *bufferedFile) Sync() error {
	if err := f.flush(); err != nil {
		return err
	}
	return f.File.Sync()
}

// SyncData implements vfs.File.
func (f *bufferedFile) SyncData() error {
	if err := f.flush(); err != nil {
		return err
	}
	return f.File.SyncData()
}

// SyncTo implements vfs.File.
func (f *bufferedFile) SyncTo(length int64) (fullSync bool, err error) {
	if err := f.flush(); err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}

// Close implements vfs.File.
func (f *bufferedFile) Close() error { return errors.Join(f.buffer.Flush(), f.close()) }
