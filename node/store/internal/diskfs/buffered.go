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

// bufferedFile is a table that is being written. Pebble only appends to it, and syncs it before anything reads it.
type bufferedFile struct {
	vfs.File
	buffer *bufio.Writer
	close  func() error
}

func newBufferedFile(file vfs.File) *bufferedFile {
	return &bufferedFile{file, bufio.NewWriterSize(file, tableBuffer), sync.OnceValue(file.Close)}
}

// Write implements vfs.File.
func (f *bufferedFile) Write(p []byte) (int, error) { return f.buffer.Write(p) }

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
