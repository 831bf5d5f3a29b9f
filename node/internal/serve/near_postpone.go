package serve

import (
	"cmp"
	"math"

	"github.com/chordkv/chord/node/kv"
)

// This file repeats the near reads whose local values did not fit in largeReads. They wait for memory here instead of
// going to their owners. There they would need as much memory, and their values would cross the network and delay the
// small operations on the same stream. A server would then get slower just when it has the most reads. Reads of values
// that may be huge also wait here before they first load them.

const (
	// maxRepeatedBytes bounds the values of the postponed reads that share their messages, unless there is only one.
	maxRepeatedBytes = maxLargeReads / 8
	// maxShortWait is how many waiting bytes a server reads in about eight round trips.
	maxShortWait = 8 * maxLargeReads
	// hugeTrust divides the credit that an estimate above hugeValue costs; see spendCredit.
	hugeTrust = 8
)

// droppedRead is a near read that has dropped its local value, or has not read it.
type droppedRead struct {
	index int // position in nearBatch.ops
	bytes int
}

// expectDrop returns the store's estimate of a value that would probably be read only to be dropped, and otherwise 0.
//
// The estimate may describe a neighboring key. A small value must not wait long for that reason, and a pooled budget
// must be charged with real sizes. Such values are therefore read anyway. An estimate above hugeValue is trusted more,
// because reading such a value in vain takes milliseconds, and a store soon separates it from its neighbors. The get of
// an uncached absent key near it can then wait for the whole queue. Only half of such an estimate is returned, which is
// the least that the value can have. All of it would leave room for as few as half of the reads.
func (b *nearBatch) expectDrop(r *nearRead) (bytes int) {
	op, reads := &b.ops[r.index], &b.server.largeReads
	waiting := reads.waitingBytes.Load()
	if waiting == 0 && !b.dropping || b.repeated || op.Budget != 0 {
		return 0
	}
	bytes, _ = b.server.sizeBound(r.place, op.Key)
	credit := bytes
	switch {
	case bytes > hugeValue:
		credit, bytes = bytes/hugeTrust, bytes/2
	case bytes <= largeValue || waiting == 0 || waiting > maxShortWait:
		return 0
	}
	if !reads.spendCredit(credit) {
		return 0
	}
	return bytes
}

// postpone queues reads for memory, and repeats them in new batches when they have it.
func (b *nearBatch) postpone(reads []droppedRead) {
	var indexes []int
	bytes := 0
	for n, r := range reads {
		indexes, bytes = append(indexes, r.index), bytes+r.bytes
		if n+1 == len(reads) || bytes+reads[n+1].bytes > maxRepeatedBytes {
			b.repeatWithMemory(indexes, bytes)
			indexes, bytes = nil, 0
		}
	}
}

// repeatWithMemory runs reads again once the given bytes are reserved for them. Their values may take twice as much. A
// read whose value exceeds that, and does not fit otherwise, goes to the owner.
func (b *nearBatch) repeatWithMemory(indexes []int, bytes int) {
	s := b.server
	repeat := func() {
		if err := b.ctx.Err(); err != nil {
			s.releaseLarge(bytes)
			for _, i := range indexes {
				b.answer(i, kv.Result{}, err)
			}
			return
		}
		again := s.newNearBatch(b.ctx, b.ops, indexes, b.answer)
		again.fallBack, again.repeated = b.fallBack, true
		again.heldBytes, again.unused, again.overdraft = bytes, bytes, bytes
		again.budget = math.MaxInt64 // the first batch has charged these values to the pooled budget
		again.run()
	}
	held := s.largeReads.hold(postponedRead{bytes: bytes, near: repeat})
	if held {
		s.Runtime.Go(repeat)
	}
}

// splitHuge moves the reads of values that may be huge to a new batch, so that the others do not wait with them. It
// returns that batch, or nil, and the bytes to pass to runHuge. An uncached small value with a huge neighbor moves too,
// and then waits as its single get would.
func (b *nearBatch) splitHuge() (huge *nearBatch, bytes int) {
	var indexes []int
	others := b.reads[:0]
	for _, r := range b.reads {
		if n := b.server.loadBytes(r.place, b.ops[r.index].Key); n > 0 {
			indexes, bytes = append(indexes, r.index), max(bytes, n) // a batch loads one value at a time
		} else {
			others = append(others, r)
		}
	}
	if len(indexes) == 0 {
		return nil, 0
	}
	clear(b.reads[len(others):]) // as nearReads requires
	huge = b.server.newNearBatch(b.ctx, b.ops, indexes, b.answer)
	huge.fallBack = b.fallBack
	b.reads, b.budget = others, b.budget-huge.budget
	return huge, bytes
}

// runHuge is run after a wait for values.reading. Without that wait, the loads of a burst would all share the CPUs and
// the memory, and every small operation would wait for a time slice of each.
func (b *nearBatch) runHuge(bytes int) {
	s := b.server
	if err := s.awaitValues(b.ctx, &s.values.reading, bytes); err != nil {
		for _, r := range b.reads {
			b.answer(r.index, kv.Result{}, cmp.Or(b.ctx.Err(), err))
		}
		return
	}
	defer s.releaseValues(&s.values.reading, bytes)
	b.run()
}
