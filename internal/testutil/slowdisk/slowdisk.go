// Package slowdisk provides a file system with the read latency of a disk, for tests in virtual time.
package slowdisk

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS is a file system on which table data becomes readable one millisecond after it is first requested. Any
// number of reads can be in flight.
type FS struct {
	vfs.FS
	Stuck         int64 // reads up to this offset take a minute
	waiting, most atomic.Int32
}

type slowTable struct {
	vfs.File
	disk  *FS
	ready sync.Map // when each offset can be read
}

// MostBlocked returns the highest number of reads that have waited at the same time.
func (d *FS) MostBlocked() int32 { return d.most.Load() }

// Open implements vfs.FS.
func (d *FS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(name, opts...)
	return &slowTable{File: f, disk: d}, err
}

func (t *slowTable) Prefetch(offset, _ int64) error {
	takes := time.Millisecond
	if offset < t.disk.Stuck {
		takes = time.Minute
	}
	t.ready.LoadOrStore(offset, time.Now().Add(takes))
	return nil
}

func (t *slowTable) ReadAt(b []byte, offset int64) (int, error) {
	n := t.disk.waiting.Add(1)
	defer t.disk.waiting.Add(-1)
	t.disk.most.Store(max(n, t.disk.most.Load()))
	_ = t.Prefetch(offset, int64(len(b)))
	ready, _ := t.ready.Load(offset)
	time.Sleep(time.Until(ready.(time.Time)))
	return t.File.ReadAt(b, offset)
}
