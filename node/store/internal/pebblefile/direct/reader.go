package direct

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/base/pace"
)

// ErrUnsure means that the caller must read the key from Pebble.
var ErrUnsure = errors.New("the key must be read from Pebble")

// Config describes a database, and the budget of its Reader.
type Config struct {
	FS  vfs.FS
	Dir string
	// Prefix is the first byte of the keys that the Reader serves. It must be below 255.
	Prefix byte

	MemTableBytes int64
	CacheBytes    int64 // the size of Pebble's block cache, from which the Reader takes its memory

	// MaxBytes limits the memory. The oldest tables are left to Pebble first, because every read passes the newer ones.
	MaxBytes int64
	// SpareBytes limits what the Reader takes from the block cache, unless it needs more itself.
	SpareBytes int64
	// MaxFiles limits the open files. Further files are opened for each read, which costs far less than Pebble's search.
	MaxFiles int
	// MaxBlockBytes is the size of the largest block that the Reader reads.
	MaxBlockBytes int

	tables sstable.ReaderOptions // set by Attach
}

// A Reader serves the point reads of one database. It answers none until [Reader.Run] or [Reader.Refresh] has listed
// the tables.
type Reader struct {
	config  Config
	cache   *pebble.Cache
	changes changes
	files   files
	spare   chan struct{} // a semaphore for the files that are open during one read

	flushed  atomic.Uint64             // all batches up to this sequence number are in tables
	list     atomic.Pointer[tableList] // nil while the Reader is suspended
	reserved atomic.Int64
	due      chan struct{} // wakes Run; has a capacity of one

	mu         sync.Mutex
	suspension suspension

	// Only Run, Refresh and Close use these fields.
	settled uint64 // the last suspension.events that a flush has covered
	release func() // returns the reserved memory to the block cache
}

// New returns a Reader, which the caller must attach to its database and finally close.
func New(c Config) *Reader {
	return &Reader{
		config: c, cache: pebble.NewCache(c.CacheBytes), changes: newChanges(c.MemTableBytes),
		spare: make(chan struct{}, (c.MaxFiles+3)/4),
		files: files{byName: make(map[string]*file)}, due: make(chan struct{}, 1), release: func() {},
	}
}

// Attach changes the options of the database so that it shares its cache with the Reader, and tells the Reader about
// flushes and deleted tables. The options must have a file system and a listener for the end of a flush.
func (r *Reader) Attach(o *pebble.Options) {
	withDefaults := o.Clone()
	withDefaults.EnsureDefaults()
	r.config.tables = withDefaults.MakeReaderOptions()
	o.Cache, o.FS = r.cache, closingFS{o.FS, r}
	next := o.EventListener.FlushEnd
	o.EventListener.FlushEnd = func(info pebble.FlushInfo) {
		r.flushEnded(info)
		next(info)
	}
}

// flushEnded runs after the new tables have become visible. Pebble runs one flush at a time.
func (r *Reader) flushEnded(info pebble.FlushInfo) {
	if info.Err != nil || info.Ingest {
		return
	}
	for _, t := range info.Output {
		r.flushed.Store(max(r.flushed.Load(), uint64(t.LargestSeqNum)))
	}
	r.wake()
}

func (r *Reader) wake() { pace.Wake(r.due) }

// Get is like Pebble's DB.Get, but its only errors are pebble.ErrNotFound and ErrUnsure.
func (r *Reader) Get(key []byte) ([]byte, io.Closer, error) {
	if !r.serves(key) {
		return nil, nil, ErrUnsure
	}
	changed := r.changes.last(key) // before the list is loaded; see changes.record
	list := r.list.Load()
	if list == nil || changed > list.flushed {
		return nil, nil, ErrUnsure
	}
	for _, run := range list.runs {
		i := run.seek(key)
		if i == len(run) || bytes.Compare(key, run[i].start) < 0 {
			continue
		}
		value, closer, err := r.search(run[i].file, key)
		if err != errNoEntry {
			return value, closer, err
		}
	}
	return nil, nil, pebble.ErrNotFound
}

func (r *Reader) serves(key []byte) bool { return len(key) > 0 && key[0] == r.config.Prefix }

// Close releases the files and the memory. Run must have returned.
func (r *Reader) Close() {
	r.list.Store(nil)
	r.files.keepOnly(nil)
	r.release()
	r.cache.Unref()
}
