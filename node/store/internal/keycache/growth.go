package keycache

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"os"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/chordkv/chord/internal/base/pace"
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

// A cache shrinks by reversing its growth, and keeps its contents. Clearing it would be simpler, but a cleared cache is
// never complete again, so each new key would cost a search of the database. The thresholds are well below those for
// growth, so that a cache does not alternate between the two.

// minShrunkLog is the least used part of a shard's log that is worth shrinking.
const minShrunkLog = 32 << 10

// Shrink returns the memory that the cache no longer needs to the operating system. It must not overlap with Close.
func (c *Cache) Shrink(ctx context.Context) {
	if c.memory == nil {
		return
	}
	rows := c.rows()
	for i := range c.shards {
		began := time.Now()
		merged := c.shards[i].shrinkIndex()
		packed := c.shards[i].shrinkLog()
		if !merged && !packed {
			continue
		}
		if err := pace.Sleep(ctx, pace.PauseFactor*time.Since(began)); err != nil {
			return
		}
	}
	const step = 64 // about 4 MiB, because all lookups wait for a step
	for ; rows > c.rows() && ctx.Err() == nil; rows -= step {
		c.discardRows(rows-step, rows)
		_ = pace.Sleep(ctx, time.Millisecond) // the loop's condition handles ctx
	}
}

// rows returns the number of rows in use. Row n consists of bucket n of each shard, and is contiguous in memory.
func (c *Cache) rows() (n int) {
	for i := range c.shards {
		n = max(n, int(c.shards[i].size.Load()))
	}
	return n
}

// discardRows returns the memory of the unused rows from first up to, but excluding, end.
func (c *Cache) discardRows(first, end int) {
	for i := range c.shards {
		c.shards[i].mu.Lock()
	}
	if first = max(first, c.rows()); first < end {
		routes := c.memory[c.buckets*shardCount*bucketBytes:]
		discard(c.memory[first*shardCount*bucketBytes : end*shardCount*bucketBytes])
		discard(routes[first*shardCount*bucketSlots : end*shardCount*bucketSlots])
	}
	for i := range c.shards {
		c.shards[i].mu.Unlock()
	}
}

// shrinkIndex merges buckets while the store has few keys for them, and reports whether it has merged any.
func (s *shard) shrinkIndex() (shrunk bool) {
	for range s.size.Load() {
		merged := s.mergeLastBucket()
		if !merged {
			break
		}
		shrunk = true
	}
	return shrunk
}

// mergeLastBucket reverses one call of growIndex, or reports false if the index is small enough.
func (s *shard) mergeLastBucket() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, last, mask := s.cache, int(s.size.Load())-1, s.mask.Load()
	undoubled := int(mask+1) / 2 * c.segment
	if mask == 0 || c.storedKeys() > int64(undoubled)*shardCount*keysPerBucket/2 {
		return false
	}
	target, generation := last-undoubled, c.generation.Load()
	from, to := s.bucket(last), s.bucket(target)
	for _, b := range []*bucket{from, to} {
		if b.stamp/2 != generation {
			s.reset(b, generation)
		}
	}
	to.stamp |= from.stamp & overflowed
	for i, fingerprint := range from.fingerprints {
		if fingerprint == 0 || from.versions[i].IsZero() {
			continue
		}
		at := Cursor{shard: s, bucket: to, home: i, complete: to.stamp&overflowed == 0}
		slot := at.victim()
		s.unlink(&to.states[slot])
		to.fingerprints[slot], to.states[slot], to.versions[slot] = fingerprint, from.states[i], from.versions[i]
		s.routes[target*shardCount][slot] = s.routes[last*shardCount][i]
		if to.states[slot]&slotEntry != 0 {
			binary.LittleEndian.PutUint32(s.logFrom(to.states[slot]), uint32(target*bucketSlots+slot))
		}
	}
	s.size.Store(uint32(last))
	if last == undoubled {
		s.mask.Store(mask / 2)
	}
	return true
}

// shrinkLog moves the entries to the start of the log and returns the remaining memory, if seven eighths of the log's
// used part are garbage. It reports whether it has done so.
func (s *shard) shrinkLog() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if used := max(s.next, s.end); used < minShrunkLog || s.live > used/8 {
		return false
	}
	packed := make([]byte, 0, s.live)
	for n := range int(s.size.Load()) {
		states := &s.bucket(n).states
		for i, state := range states {
			if state&slotEntry == 0 {
				continue
			}
			entry := s.logFrom(state)
			size := entrySizeFor(int(binary.LittleEndian.Uint16(entry[6:]))) // the entry may have held a larger record
			binary.LittleEndian.PutUint16(entry[4:], uint16(size))
			states[i] = state&^slotEntry | entryAt(len(packed))
			packed = append(packed, entry[:size]...)
		}
	}
	s.next, s.oldest, s.end = copy(s.records, packed), 0, 0
	discard(s.records[s.next:])
	s.records = s.records[:max(s.cache.firstLogBytes, 4*s.next)]
	return true
}

// discard lets the operating system take the whole pages within a part of the result of allocate. The memory stays
// usable, but its contents are undefined.
func discard(memory []byte) {
	page := os.Getpagesize()
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(memory))) % uintptr(page))
	if pages := (len(memory) - skip) / page; pages > 0 {
		discardPages(memory[skip:][:pages*page])
	}
}
