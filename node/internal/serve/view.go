package serve

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// view implements contract.OwnerTag, through which the Runner accesses keys during a turn.
type view struct{ *turn }

var _ contract.OwnerTag = view{}

// Now implements kv.Tag.
func (v view) Now() time.Time { return v.server.replica.Clock.Earliest() }

// Expiry implements contract.OwnerTag.
func (v view) Expiry(op *kv.Op, version kv.Version) int64 {
	return v.server.replica.Clock.Expiry(op, version)
}

// Age returns the time since the first attempt of one of the programs that the Runner was given.
func (v view) Age(program int) time.Duration { return v.jobs[program].age() }

// Writer implements contract.OwnerTag.
func (v view) Writer(program int) uint64 { return v.jobs[program].Writer }

// Uint64 implements kv.Tag.
func (v view) Uint64() uint64 { return v.server.Runtime.Uint64() }

// Get implements kv.Tag.
func (v view) Get(key []byte) (r kv.Result, err error) {
	c := v.find(key)
	if c == nil {
		if c, err = v.open(key); err != nil {
			return r, err
		}
	}
	if err := v.restoreValue(c); err != nil {
		return r, err
	}
	record := c.visible()
	var now time.Time
	if record.Expires != 0 {
		now = v.Now()
	}
	r.Show(now, &record, false)
	r.Number = v.server.retryBytes(&record)
	return r, nil
}

// NextVersion implements contract.OwnerTag.
func (v view) NextVersion(key []byte) (version kv.Version, err error) {
	c, err := v.open(key)
	if err != nil {
		return version, err
	}
	c.version, err = v.server.replica.Clock.Next(c.Version) // the clock never returns a version twice
	return c.version, err
}

// Yield lets the turns of other queues continue. The Runner calls it before it waits for anything but the Tag.
func (v view) Yield() { v.yield() }

// WriteJournaled makes sure that the stores have all keys of the previous turn. Get does not need that, but the Runner
// calls it before it lists the keys in the stores.
func (v view) WriteJournaled() error {
	if v.previous == nil {
		return nil
	}
	v.yield()
	return v.writePrevious()
}

// open returns the committed cell of a key that a program or a transaction uses.
func (t *turn) open(key []byte) (*cell, error) { return t.openAt(ring.ID{}, key) }

// openAt is like open, but takes the key's ring position, which is zero if the caller does not know it.
func (t *turn) openAt(place ring.ID, key []byte) (*cell, error) {
	s, q := t.server, t.queue
	if c := t.find(key); c != nil {
		return c, nil
	}
	switch {
	case !t.covers(key):
		return nil, fmt.Errorf("%w: %q does not have the program's hash tag", kv.ErrApart, key)
	case keyspace.TooLong(key, s.Config.MaxKeyBytes):
		return nil, fmt.Errorf("%w: the key has %d bytes, but the limit is %d", kv.ErrInvalid, keyspace.Size(key), s.Config.MaxKeyBytes)
	case q.tagged:
		key = bytes.Clone(key)
		if place.IsZero() {
			place = t.placeOf(key)
		}
	default:
		place, key = q.place, q.key
	}
	c := t.newCell()
	if err := t.load(c, place, key); err != nil {
		return nil, err
	}
	if !c.committed && len(c.Value) >= largeValue {
		c.Value = nil // no budget covers it while commitCell waits, which then reads it again
	}
	if err := t.commitCell(c, kv.LevelQuorum); err != nil {
		return nil, err
	}
	t.keep(c)
	if cache := s.Events.Cache; cache != nil && len(t.jobs) > 0 && t.jobs[0].kind == program {
		cache.Touch(key)
	}
	return c, nil
}

// placeOf returns the ring position of a key of the turn's tag. A busy tag tends to use the same keys again, and a
// search is cheaper than a hash.
func (t *turn) placeOf(key []byte) ring.ID {
	if t.previous != nil {
		if c := t.previous.find(key); c != nil {
			return c.Place
		}
	}
	return t.server.Placer.Of(ring.BySlot, key)
}

// covers reports whether the turn may use a key. A turn without a tag may use only the key of its queue. A turn of a
// tag may use every key of its queue except the journal.
func (t *turn) covers(key []byte) bool {
	if !t.queue.tagged {
		return bytes.Equal(key, t.queue.key)
	}
	return t.server.sharesTag(key) && bytes.Equal(ring.Tag(key), ring.Tag(t.queue.key)) && !kv.IsJournal(key)
}

// straddlesExpiry reports whether the turn has seen one key as expired, and another key as alive although it expires no
// later. The keys were never in that state at the same time, so the turn must run again.
func (t *turn) straddlesExpiry() bool {
	var passed int64
	for _, c := range t.cells {
		if !c.found() {
			passed = max(passed, c.Expires)
		}
	}
	return slices.ContainsFunc(t.cells, func(c *cell) bool { return c.found() && c.Expires != 0 && c.Expires <= passed })
}

// change validates a write that the Runner has returned, and stores it in the key's cell.
func (t *turn) change(write *kv.Op) error {
	c := t.find(write.Key)
	allowedKind := write.Kind == kv.OpPut || write.Kind == kv.OpDelete || write.Kind == kv.OpTouch
	if c == nil || c.write != nil || write.If != kv.Always || !allowedKind {
		return fmt.Errorf("%w: the runner returned an unexpected %v of %q", kv.ErrInvalid, write.Kind, write.Key)
	}
	if err := t.server.checkGrowth(write); err != nil {
		return err
	}
	if write.Kind == kv.OpTouch { // the Runner may have forgotten the value, or may never have asked for it
		if err := t.restoreValue(c); err != nil {
			return err
		}
	}
	c.write = write
	return t.server.validate(write)
}

// rewrite returns the write that gives a key the state in which the programs have left it. If they have not changed the
// key, the write repeats the current state, and serves only to store the receipts. The write fails if the value has
// expired since the turn read it, because its pages may be gone by now.
func (c *cell) rewrite() kv.Op {
	op := kv.Op{Kind: kv.OpDelete}
	switch {
	case c.write != nil:
		op = *c.write
	case c.found():
		op = kv.Op{Kind: kv.OpPut, Value: c.Value, Flags: c.Flags, Form: c.Form, Shrinks: true}
		if c.Manifest {
			op.Kind = kv.OpManifest
		}
	}
	op.Key = c.Key
	if c.found() && op.Kind != kv.OpDelete {
		op.If, op.Version = kv.IfVersion, c.Version // a put with this condition also keeps the expiry
	}
	return op
}

// Pages implements kv.Tag. Each page has a queue of its own. Pages normally have the turn's hash tag. Those that do not
// may belong to another key range, or to another server.
func (v view) Pages(ops []kv.Op) []kv.Answer { return v.SomePages(ops, math.MaxInt) }

// SomePages is like Pages, but executes no further operation once it has read more than so many bytes from the local
// store. It answers at least one. A page holds at least one element, so its size is not known in advance.
func (v view) SomePages(ops []kv.Op, maxBytes int) []kv.Answer {
	s := v.server
	answers := make([]kv.Answer, len(ops))
	var own []*job
	var ownAt, foreign []int
	var room *space
	if slices.ContainsFunc(ops, func(op kv.Op) bool { return !op.Reads() }) {
		room = s.space(v.keyRange, kv.LevelQuorum)
	}
	for i := range ops {
		if maxBytes < 0 {
			answers = answers[:i]
			break
		}
		a := &answers[i]
		a.Index = i
		j := job{Op: &ops[i], own: true}
		a.Err = s.admit(&j)
		here := v.keyRange.Arc.Contains(j.place)
		switch {
		case j.keyRange == nil && !here && !j.place.IsZero():
			foreign = append(foreign, i)
			continue
		case a.Err != nil:
			continue
		case j.place == v.queue.place:
			a.Err = fmt.Errorf("%w: the page has the key of the program", kv.ErrInvalid)
			continue
		case here:
			j.keyRange = v.keyRange
		}
		if j.Reads() && here {
			if r, ok := j.readLocal(); ok {
				a.Result.Show(v.Now(), &r, j.Bare)
				maxBytes -= len(r.Value)
				continue
			}
		}
		if a.Err = room.reserve(&j); a.Err == nil {
			queued := j
			own = append(own, &queued)
			ownAt = append(ownAt, i)
		}
	}
	if len(own) > 0 {
		v.yield()
		for i, a := range s.await(s.Context, s.Context, own) {
			answers[ownAt[i]].Result, answers[ownAt[i]].Err = a.Result, a.Err
		}
	}
	if len(foreign) > 0 {
		v.yield()
		v.forward(ops, foreign, answers)
	}
	v.pageAcks.AddPages(ops, answers)
	return answers
}

// forward executes the operations with the given indexes at their owners.
func (v view) forward(ops []kv.Op, indexes []int, answers []kv.Answer) {
	s := v.server
	ctx, cancel := s.Runtime.WithTimeout(s.Context, s.Config.ReplicaTimeout+s.Config.RingTimeout)
	defer cancel()
	some := make([]kv.Op, len(indexes))
	for i, at := range indexes {
		some[i] = ops[at]
		if !some[i].Reads() {
			some[i].Request = s.newRequest()
		}
	}
	for i, a := range s.DoBatch(ctx, some) {
		answers[indexes[i]].Result, answers[indexes[i]].Err = a.Result, a.Err
	}
}
