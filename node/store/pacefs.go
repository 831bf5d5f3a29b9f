package store

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// paceFS is a file system that spreads the writing of tables over the time that there is for it. Left alone, a flush,
// and the compactions that follow, take half a second with all that the processors and the disk can do, and writes
// meanwhile take ten times as long as usual; on all replicas of a key at once, as they get the same writes. Yet the
// next memtable is full only seconds later.
//
// Pebble begins a log with each memtable. The memtable before is flushed in half the time in which it was filled.
// Compactions go at half that speed, but twice as fast for each sublevel of level 0 above two, which pile up when they
// fall behind. Nothing is held back while no write waits for the disk.
type paceFS struct {
	vfs.FS
	memtable  int64       // bytes
	busy      func() bool // reports whether a write waits for the disk
	sublevels func() int  // of level 0; not called before busy has reported true

	start   time.Time
	began   atomic.Int64 // when the log did, in nanoseconds since start
	filled  atomic.Int64 // how long the one before took, in nanoseconds
	looked  atomic.Int64 // when sublevels was called, in nanoseconds since start
	backlog atomic.Int64 // sublevels above two
}

const (
	flushCategory      vfs.DiskWriteCategory = "pebble-memtable-flush"
	compactionCategory vfs.DiskWriteCategory = "pebble-compaction"

	// Pauses are put together until they are as long as minPause. Those above maxPause are cut short: after a quiet hour
	// nothing should take another one.
	minPause = 5 * time.Millisecond
	maxPause = 20 * time.Millisecond
)

func newPaceFS(fs vfs.FS, memtable int64, busy func() bool, sublevels func() int) *paceFS {
	return &paceFS{FS: fs, memtable: memtable, busy: busy, sublevels: sublevels, start: time.Now()}
}

// Unwrap implements vfs.FS.
func (f *paceFS) Unwrap() vfs.FS { return f.FS }

// Create implements vfs.FS.
func (f *paceFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f.note(name)
	file, err := f.FS.Create(name, category)
	if err != nil || category != flushCategory && category != compactionCategory {
		return file, err
	}
	return &pacedFile{File: file, fs: f, flush: category == flushCategory}, nil
}

// ReuseForWrite implements vfs.FS.
func (f *paceFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f.note(newname)
	return f.FS.ReuseForWrite(oldname, newname, category)
}

// note takes the time when a log begins.
func (f *paceFS) note(name string) {
	if strings.HasSuffix(name, ".log") {
		now := int64(time.Since(f.start))
		f.filled.Store(now - f.began.Swap(now))
	}
}

// pause returns how long so many bytes of a table are held back.
func (f *paceFS) pause(bytes int, flush bool) time.Duration {
	filling := time.Duration(float64(f.filled.Load()) * float64(bytes) / float64(f.memtable))
	if flush {
		return filling / 2
	}
	if now := int64(time.Since(f.start)); now-f.looked.Load() > int64(time.Second) {
		f.looked.Store(now)
		f.backlog.Store(int64(max(f.sublevels()-2, 0)))
	}
	return filling >> f.backlog.Load()
}

// pacedFile is a table that is written.
type pacedFile struct {
	vfs.File
	fs    *paceFS
	flush bool          // or a compaction
	owed  time.Duration // of pauses
}

// Write implements io.Writer.
func (f *pacedFile) Write(p []byte) (int, error) {
	if f.fs.busy() {
		f.owed += f.fs.pause(len(p), f.flush)
	} else {
		f.owed = 0
	}
	if f.owed >= minPause {
		time.Sleep(min(f.owed, maxPause))
		f.owed = 0
	}
	return f.File.Write(p)
}
