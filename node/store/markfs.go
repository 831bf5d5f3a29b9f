package store

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"
)

// markSyncDelay limits how far the mark of the log can be behind after a power failure.
const markSyncDelay = time.Second

// markFS is a file system that keeps a store's sync mark up to date; see mark.go.
//
// After each sync of the log, and before any write is acknowledged, it overwrites the mark in the page cache. The mark
// is therefore exact after the process has crashed. No write to the log waits for a sync of the mark. A change of the
// manifest does, because Pebble then deletes the files that held much older writes.
//
// An outdated mark is harmless, so a failure to write the mark is only logged.
type markFS struct {
	vfs.FS
	dir     string
	log     zerolog.Logger
	changed chan struct{} // signals that the file is not synced; has a capacity of one

	mu     sync.Mutex
	mark   syncMark
	next   extent   // the synced part of the last manifest that this store has created, which may not be current yet
	file   vfs.File // nil until the first change, so that a refused store stays as it is
	buffer [markBytes]byte
}

func newMarkFS(disk vfs.FS, dir string, log zerolog.Logger) *markFS {
	log = log.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Minute})
	return &markFS{FS: disk, dir: dir, log: log, changed: make(chan struct{}, 1)}
}

// Unwrap implements vfs.FS.
func (f *markFS) Unwrap() vfs.FS { return f.FS }

// Create implements vfs.FS.
func (f *markFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, category)
	return f.marked(name, file, err)
}

// ReuseForWrite implements vfs.FS.
func (f *markFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.ReuseForWrite(oldname, newname, category)
	return f.marked(newname, file, err)
}

func (f *markFS) marked(path string, file vfs.File, err error) (vfs.File, error) {
	name := f.PathBase(path)
	if inBackup := path != f.PathJoin(f.dir, name); err != nil || inBackup {
		return file, err
	}
	if n := logFiles.number(name); n != 0 {
		return &markedFile{File: file, written: extent{number: n}, synced: f.logSynced}, nil
	}
	if n := manifestFiles.number(name); n != 0 {
		// Pebble syncs the directory only after it has created the marker that names this file. A power failure could
		// keep that marker without the file.
		if err := syncFS(f.FS, f.dir); err != nil {
			return nil, errors.Join(err, file.Close())
		}
		return &markedFile{File: file, written: extent{number: n}, synced: f.manifestSynced}, nil
	}
	return file, nil
}

// logSynced relies on Pebble to sync the directory before it writes to a new log.
func (f *markFS) logSynced(log extent) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mark.noteLog(log)
	f.report(f.write())
	wake(f.changed)
}

func (f *markFS) manifestSynced(manifest extent) {
	f.mu.Lock()
	f.next = manifest
	current := f.mark.manifest.number == manifest.number
	f.mu.Unlock()
	if current {
		f.markManifest()
	}
}

// manifestCreated is called once a new manifest is durably the current one. The mark must not name it earlier, because
// a power failure could still remove it.
func (f *markFS) manifestCreated(info pebble.ManifestCreateInfo) {
	if info.Err == nil {
		f.markManifest()
	}
}

func (f *markFS) markManifest() {
	f.mu.Lock()
	f.mark.manifest = f.next
	f.report(f.write())
	f.mu.Unlock()
	f.sync()
}

// opened notes the options file of this run.
func (f *markFS) opened(options uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mark.options = options
	f.report(f.write())
	wake(f.changed)
}

// write overwrites the file. The caller holds mu.
func (f *markFS) write() error {
	if f.file == nil {
		file, err := f.OpenReadWrite(f.PathJoin(f.dir, markName), vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		f.file = file
		if err := syncFS(f.FS, f.dir); err != nil {
			return err
		}
	}
	_, err := f.file.WriteAt(f.mark.encode(&f.buffer), 0)
	return err
}

// sync does not hold mu while it waits for the disk, because the log would wait too.
func (f *markFS) sync() {
	f.mu.Lock()
	file := f.file
	f.mu.Unlock()
	if file != nil {
		f.report(file.SyncData())
	}
}

// syncAlways syncs the mark within markSyncDelay of each change. It does not wake an idle server.
func (f *markFS) syncAlways(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.changed:
		}
		if err := sleep(ctx, markSyncDelay); err != nil {
			return
		}
		f.sync()
	}
}

func (f *markFS) report(err error) {
	if err != nil {
		f.log.Warn().Err(err).Str("dir", f.dir).Msg("cannot record how much data is synced, so the next start may overlook a corrupt log or manifest")
	}
}

// current returns a copy of the mark.
func (f *markFS) current() syncMark {
	f.mu.Lock()
	defer f.mu.Unlock()
	return syncMark{f.mark.manifest, slices.Clone(f.mark.logs), f.mark.options}
}

// hasNewManifest reports whether Pebble has created a manifest through this file system.
func (f *markFS) hasNewManifest() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.next.number != 0
}

// close syncs and closes the file. The database must be closed, and syncAlways must have returned.
func (f *markFS) close() {
	if f.file != nil {
		f.report(errors.Join(f.file.SyncData(), f.file.Close()))
		f.file = nil
	}
}

// markedFile is a log or a manifest that is open for writing. Pebble uses it from one goroutine at a time.
type markedFile struct {
	vfs.File
	written extent
	synced  func(extent)
	failed  bool // a sync has failed, after which a successful one proves nothing
}

// Write implements io.Writer.
func (m *markedFile) Write(p []byte) (int, error) {
	n, err := m.File.Write(p)
	m.written.bytes += int64(n)
	return n, err
}

// Sync implements vfs.File.
func (m *markedFile) Sync() error { return m.afterSync(m.File.Sync()) }

// SyncData implements vfs.File.
func (m *markedFile) SyncData() error { return m.afterSync(m.File.SyncData()) }

func (m *markedFile) afterSync(err error) error {
	m.failed = m.failed || err != nil
	if !m.failed {
		m.synced(m.written)
	}
	return err
}
