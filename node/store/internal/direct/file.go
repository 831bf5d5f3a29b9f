package direct

import (
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// file is the file of one or more tables. A loaded file is open, and has its index in memory.
type file struct {
	name  string
	index atomic.Pointer[index] // nil unless the file is loaded

	// mu keeps the descriptor from being reused during a read.
	mu      sync.RWMutex
	handle  vfs.File
	deleted bool

	// Only the goroutine that refreshes the list uses these fields.
	indexBytes int64 // remains after unload, so that a file that does not fit is not loaded again and again
	retryAt    time.Time
}

// load loads the file, unless an attempt has failed recently. It reports whether the file is loaded.
func (f *file) load(c *Config) bool {
	if f.index.Load() != nil {
		return true
	}
	if time.Now().Before(f.retryAt) {
		return false
	}
	x, err := f.open(c)
	if err != nil {
		f.retryAt = time.Now().Add(retryInterval)
		f.unload()
		return false
	}
	f.indexBytes = x.bytes()
	f.index.Store(x)
	return true
}

func (f *file) open(c *Config) (*index, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.deleted {
		return nil, fs.ErrNotExist
	}
	handle, err := c.FS.Open(c.FS.PathJoin(c.Dir, f.name), vfs.RandomReadsOption)
	if err != nil {
		return nil, err
	}
	f.handle = handle
	return readIndex(handle, c)
}

func (f *file) unload() {
	f.index.Store(nil)
	f.close(false)
}

func (f *file) close(deleted bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.handle != nil {
		_ = f.handle.Close() // it was only read
	}
	f.handle, f.deleted = nil, f.deleted || deleted
}

// readAt fills b, and reports whether it has succeeded. It does not wait while the file is being opened or closed.
func (f *file) readAt(b []byte, offset int64) bool {
	locked := f.mu.TryRLock()
	if !locked {
		return false
	}
	defer f.mu.RUnlock()
	if f.handle == nil {
		return false
	}
	n, err := f.handle.ReadAt(b, offset)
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
