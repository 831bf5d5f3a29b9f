package direct

import (
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// file is the file of one or more tables. A loaded file has its index in memory.
type file struct {
	name  string
	index atomic.Pointer[index] // nil unless the file is loaded

	// mu keeps the descriptor from being reused during a read.
	mu      sync.RWMutex
	handle  vfs.File // nil unless the file stays open
	deleted bool

	// Only the goroutine that refreshes the list uses these fields.
	indexBytes int64 // remains after unload, so that a file that does not fit is not loaded again and again
	retryAt    time.Time
}

// load loads the file, unless an attempt has failed recently, and leaves it open if keep is set. It reports whether it
// has succeeded.
func (f *file) load(c *Config, keep bool) bool {
	if time.Now().Before(f.retryAt) {
		return false
	}
	if f.index.Load() == nil || keep && !f.isOpen() {
		if err := f.open(c); err != nil {
			f.retryAt = time.Now().Add(retryInterval)
			f.unload()
			return false
		}
	}
	if !keep {
		f.close(false)
	}
	return true
}

func (f *file) isOpen() bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.handle != nil
}

// open opens the file, and reads its index if that is missing.
func (f *file) open(c *Config) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.handle, err = f.newHandle(c); err != nil || f.index.Load() != nil {
		return err
	}
	x, err := readIndex(f.handle, c)
	if err == nil {
		f.indexBytes = x.bytes()
		f.index.Store(x)
	}
	return err
}

// newHandle opens the file. The caller holds mu.
func (f *file) newHandle(c *Config) (vfs.File, error) {
	if f.deleted {
		return nil, fs.ErrNotExist
	}
	handle, err := c.FS.Open(c.FS.PathJoin(c.Dir, f.name), vfs.RandomReadsOption)
	if err != nil {
		return nil, err
	}
	return handle, nil
}

func (f *file) unload() {
	f.index.Store(nil)
	f.close(false)
}

func (f *file) close(deleted bool) {
	if !deleted && !f.isOpen() { // the lock would send concurrent reads to Pebble
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.handle != nil {
		_ = f.handle.Close() // it was only read
	}
	f.handle, f.deleted = nil, f.deleted || deleted
}

// readAt fills b, and reports whether it has succeeded. It does not wait while the file is being opened or closed.
func (r *Reader) readAt(f *file, b []byte, offset int64) bool {
	locked := f.mu.TryRLock()
	if !locked {
		return false
	}
	defer f.mu.RUnlock()
	handle := f.handle
	if handle == nil {
		r.spare <- struct{}{} // Pebble probably has the table closed too, so waiting is cheaper than asking it
		defer func() { <-r.spare }()
		var err error
		if handle, err = f.newHandle(&r.config); err != nil {
			return false
		}
		defer func() { _ = handle.Close() }() // it was only read
	}
	n, err := handle.ReadAt(b, offset)
	return err == nil && n == len(b)
}

// files is the files of the current list.
type files struct {
	mu     sync.Mutex
	byName map[string]*file
}

func (s *files) named(name string) *file {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byName[name] == nil {
		s.byName[name] = &file{name: name}
	}
	return s.byName[name]
}

// keepOnly unloads and forgets all other files.
func (s *files) keepOnly(wanted map[*file]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, f := range s.byName {
		if !wanted[f] {
			f.unload()
			delete(s.byName, name)
		}
	}
}

func (s *files) indexBytes() (sum int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.byName {
		if x := f.index.Load(); x != nil {
			sum += x.bytes()
		}
	}
	return sum
}

// closingFS closes the Reader's descriptor before Pebble deletes a table. An open file would keep its disk space, and
// Windows would refuse to delete it.
type closingFS struct {
	vfs.FS
	reader *Reader
}

// Unwrap implements vfs.FS.
func (c closingFS) Unwrap() vfs.FS { return c.FS }

// Remove implements vfs.FS.
func (c closingFS) Remove(path string) error {
	files := &c.reader.files
	files.mu.Lock() // until the end, so that an outdated listing cannot open the file meanwhile
	defer files.mu.Unlock()
	if f := files.byName[c.PathBase(path)]; f != nil && path == c.PathJoin(c.reader.config.Dir, f.name) {
		f.close(true)
		c.reader.wake()
	}
	return c.FS.Remove(path)
}
