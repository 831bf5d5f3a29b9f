package keycache

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"os"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/chordkv/chord/ring"
)

// A cache reserves addresses for its full size, and the operating system provides a page when it is first used. A few
// keys would touch every page of a large hash table, and a circular log eventually touches all of its pages however
// little it holds. Both therefore start small, and grow with the data while the machine has memory to spare.
//
// The version index grows by linear hashing (Litwin, 1980), so no operation moves more than one bucket. A shard
// consists of equal segments. A key has the same offset in any segment, and the low bits of its route select the segment.
//
// The logs of a large cache start next to each other, and move apart when they grow. Otherwise each shard would use a
// fraction of a huge page. Depending on its mode, the kernel would then use no huge pages, or 256 MiB for a few records.

// A Size is the memory of the version index and of the record log, in bytes.
type Size struct{ Index, Records int64 }

// initialSize limits the memory that a cache uses regardless of its data.
var initialSize = Size{Index: 32 << 20, Records: 64 << 20}

const (
	// maxSegments is the number of different routes.
	maxSegments = 256
	// keysPerBucket is the average at which the index doubles. About 1% of the buckets have overflowed by then.
	keysPerBucket = bucketSlots / 2
)

// Open allocates the version index and the record log. If either is too small to be useful, the cache stays disabled.
// The cache grows to its full size as the number of keys in the store requires, but only while hasRoom reports true.
func (c *Cache) Open(full Size, storedKeys func() int64, hasRoom func() bool) error {
	c.storedKeys, c.hasRoom = storedKeys, hasRoom
	return c.open(full, initialSize)
}

func (c *Cache) open(full, initial Size) (err error) {
	segments, routeBytes := 1, 0
	for full.Index/int64(segments) > initial.Index && segments < maxSegments {
		segments, routeBytes = 2*segments, bucketSlots
	}
	segment := int(full.Index/shardCount) / (bucketBytes + routeBytes) / segments
	logBytes := int(full.Records/shardCount) &^ (entryAlign - 1)
	if segment == 0 || logBytes == 0 {
		return nil
	}
	total := shardCount * segments * segment
	if c.memory, err = allocate(total*(bucketBytes+routeBytes) + shardCount*logBytes); err != nil {
		return err
	}
	firstBytes := min(logBytes, int(initial.Records/shardCount))
	if logBytes >= 3*firstBytes { // both copies of the logs fit in the limit while they move
		if c.firstLogs, err = allocate(shardCount * firstBytes); err != nil {
			return errors.Join(err, c.Close())
		}
	}
	c.segment, c.buckets, c.recordBytes = segment, segments*segment, full.Records
	c.firstLogBytes = firstBytes
	c.idSeed, c.keySeed = maphash.MakeSeed(), maphash.MakeSeed()
	logs := c.memory[total*(bucketBytes+routeBytes):]
	for i := range c.shards {
		s := &c.shards[i]
		s.cache = c
		s.records = logs[i*logBytes:][:firstBytes:logBytes]
		if c.firstLogs != nil {
			s.records, s.fullLog = c.firstLogs[i*firstBytes:][:firstBytes:firstBytes], s.records
		}
		s.buckets = unsafe.Slice((*bucket)(unsafe.Pointer(&c.memory[0])), total)[i:]
		if segments > 1 {
			s.routes = unsafe.Slice((*[bucketSlots]byte)(c.memory[total*bucketBytes:]), total)[i:]
		}
		s.size.Store(uint32(segment))
	}
	return nil
}

func routeOf(id *ring.ID) byte { return id[len(id)-7] }

// bucketOf returns the number of a position's bucket. Without the shard's lock, it may return that of another bucket.
func (s *shard) bucketOf(id *ring.ID) int {
	segment := uint32(s.cache.segment)
	offset := uint32(uint64(binary.BigEndian.Uint32(id[len(id)-6:])) * uint64(segment) >> 32)
	route, mask := uint32(routeOf(id)), s.mask.Load()
	n := (route&mask)*segment + offset
	if n >= s.size.Load() { // that bucket has not been split off yet
		n = (route&(mask/2))*segment + offset
	}
	return int(n)
}

// growIndex splits one bucket, if the store has too many keys for the buckets that have not been split yet.
func (s *shard) growIndex() {
	c, size, mask := s.cache, int(s.size.Load()), int(s.mask.Load())
	if size == (mask+1)*c.segment {
		mask = 2*mask + 1
	}
	bit := (mask + 1) / 2 // of the routes that move
	undoubled := bit * c.segment
	if size == c.buckets || c.storedKeys() <= int64(undoubled)*shardCount*keysPerBucket {
		return
	}
	if room := c.hasRoom(); !room {
		return
	}
	from, to := s.bucket(size-undoubled), s.bucket(size)
	*to = bucket{stamp: from.stamp} // an evicted key may belong to either bucket
	s.routes[size*shardCount] = s.routes[(size-undoubled)*shardCount]
	for i, route := range s.routes[size*shardCount] {
		if int(route)&bit == 0 {
			continue
		}
		to.fingerprints[i], to.states[i], to.versions[i] = from.fingerprints[i], from.states[i], from.versions[i]
		from.fingerprints[i], from.states[i] = 0, 0
		if to.states[i]&slotEntry != 0 {
			binary.LittleEndian.PutUint32(s.logFrom(to.states[i]), uint32(size*bucketSlots+i))
		}
	}
	s.mask.Store(uint32(mask))
	s.size.Store(uint32(size + 1))
}

// growLog extends a log that is about to wrap around, unless three quarters of it are garbage.
func (s *shard) growLog() {
	size := len(s.records)
	if size == max(cap(s.records), cap(s.fullLog)) || s.live < size/4 {
		return
	}
	if room := s.cache.hasRoom(); !room {
		return
	}
	if s.fullLog != nil {
		copy(s.fullLog, s.records)
		s.records = s.fullLog
		s.leaveFirstLogs()
	}
	s.records = s.records[:min(size+size/8, cap(s.records))]
}

// leaveFirstLogs records that the shard no longer uses firstLogs. The last shard releases that memory.
func (s *shard) leaveFirstLogs() {
	s.fullLog = nil
	c := s.cache
	if moved := c.movedLogs.Add(1); moved == shardCount {
		_ = release(c.firstLogs) // a failure only wastes the memory
		c.firstLogs = nil
	}
}

// MachineRoom tells a cache whether it may grow. The default size of a cache ignores other programs, and several
// servers may share a machine.
type MachineRoom struct {
	checked atomic.Int64 // Unix time in seconds
	short   atomic.Bool
}

// Available reports whether the machine had memory to spare within the last second.
func (m *MachineRoom) Available() bool {
	now := time.Now().Unix()
	if last := m.checked.Swap(now); last != now {
		meminfo, _ := os.ReadFile("/proc/meminfo") // only Linux has it
		m.short.Store(shortOfMemory(meminfo))
	}
	return !m.short.Load()
}

// shortOfMemory reports whether less than a quarter of the memory is available. That includes the page cache, which the
// tables need.
func shortOfMemory(meminfo []byte) bool {
	var total, available int64
	_, afterTotal, _ := bytes.Cut(meminfo, []byte("MemTotal:"))
	_, afterAvailable, _ := bytes.Cut(meminfo, []byte("MemAvailable:"))
	_, _ = fmt.Sscan(string(afterTotal), &total) // zero after an error
	_, err := fmt.Sscan(string(afterAvailable), &available)
	return err == nil && available < total/4
}
