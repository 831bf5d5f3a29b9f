package keycache

import (
	"context"
	"encoding/binary"
	"os"
	"time"
	"unsafe"

	"github.com/chordkv/chord/node/store/internal/pace"
)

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
