package serve

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// view implements kv.Tag, through which the Runner accesses keys during a turn. It remembers the keys that the turn has
// read, and the writes that the Runner has returned.
type view struct {
	server   *Server
	keyRange *owner.Range
	name     []byte // the name of the turn's queue
	tagged   bool
	cells    []*cell          // in the order of first use
	byKey    map[string]*cell // nil while there are fewer than two cells
}

// cell holds the state of one key at the start of a turn, and the turn's write of that key, if any.
type cell struct {
	kv.Result
	key      []byte
	receipts kv.Receipts
	table    receiptTable // the decoded receipts, or nil until they are needed
	write    *kv.Op
}

// Now implements kv.Tag.
func (v *view) Now() time.Time { return v.server.Runtime.Now() }

// Uint64 implements kv.Tag.
func (v *view) Uint64() uint64 { return v.server.Runtime.Uint64() }

// Get implements kv.Tag.
func (v *view) Get(key []byte) (kv.Result, error) {
	c, err := v.use(key)
	if err != nil {
		return kv.Result{}, err
	}
	return c.Result, nil
}

// find returns the cell of a key, or nil if the turn has not used the key.
func (v *view) find(key []byte) *cell {
	if len(v.cells) == 1 && bytes.Equal(v.cells[0].key, key) {
		return v.cells[0]
	}
	return v.byKey[string(key)]
}

// use returns the cell of a key. It reads the key if the turn has not used it before.
func (v *view) use(key []byte) (*cell, error) {
	if c := v.find(key); c != nil {
		return c, nil
	}
	if !v.covers(key) {
		return nil, fmt.Errorf("%w: %q does not have the program's hash tag", kv.ErrApart, key)
	}
	c, err := v.read(bytes.Clone(key))
	if err != nil {
		return nil, err
	}
	if cache := v.server.Events.Cache; cache != nil {
		cache.Touch(key)
	}
	v.cells = append(v.cells, c)
	if len(v.cells) == 2 {
		v.byKey = map[string]*cell{string(v.cells[0].key): v.cells[0]}
	}
	if v.byKey != nil {
		v.byKey[string(key)] = c
	}
	return c, nil
}

// covers reports whether the turn may use a key. A turn without a tag may use only the key of its queue. A turn of a
// tag may use every key with that tag except the journal.
func (v *view) covers(key []byte) bool {
	if !v.tagged {
		return bytes.Equal(key, v.name)
	}
	tag := ring.Tag(key)
	hasTag := len(tag) != len(key)
	return hasTag && bytes.Equal(tag, ring.Tag(v.name)) && !kv.IsJournal(key)
}

// readLocal reads a key from the local store, and reports whether that record is certainly committed. A program must
// not build on a write that may still be lost (mutant.ProgramReadsUnderway). Unlike a confirmed read, readLocal does
// not ask the replicas whether a newer owner exists, because the turn's commit checks that.
func (v *view) readLocal(get *kv.Op) (kv.Record, bool) {
	o, err := v.server.admit(get, &authority{ballot: v.keyRange.Ballot})
	if err != nil {
		return kv.Record{}, false
	}
	if mutant.ProgramReadsUnderway.On() {
		r, _, err := v.server.replica.Stored(o.place, o.Key)
		return v.server.replica.Lapsed(r), err == nil
	}
	seen, ok := o.readLocal()
	return seen.Record, ok
}

// read returns the committed state of a key. It uses the local store if it can, and a read through the replicas
// otherwise.
func (v *view) read(key []byte) (*cell, error) {
	c := &cell{key: key}
	get := kv.Op{Kind: kv.OpGet, Key: key}
	if r, ok := v.readLocal(&get); ok {
		c.Show(v.Now(), &r, false)
		c.receipts = r.Receipts
		return c, nil
	}
	place, err := v.server.PlaceOf(key)
	if err == nil && !v.tagged { // locking a tag has already waited for all of its writes
		err = v.server.awaitOverdue(place)
	}
	if err != nil {
		return nil, err
	}
	a := v.server.serveOwn([]kv.Op{get}, under(v.keyRange.Ballot))[0]
	if a.Err != nil {
		return nil, a.Err
	}
	// A result does not include the receipts, so they come from the local store, which now has the same record or a
	// later one. Only turns change receipts, so both records have the same receipts.
	r, err := v.server.replica.ReadBy(v.keyRange.Ballot, place, key)
	c.Result, c.receipts = a.Result, r.Receipts
	return c, err
}

// straddlesExpiry reports whether the turn has seen one key as expired, and another key as alive although it expires no
// later. The keys were never in that state at the same time, so the turn must run again.
func (v *view) straddlesExpiry() bool {
	var passed int64
	for _, c := range v.cells {
		if !c.Found {
			passed = max(passed, c.Expires)
		}
	}
	return slices.ContainsFunc(v.cells, func(c *cell) bool { return c.Found && c.Expires != 0 && c.Expires <= passed })
}

// change validates a write that the Runner has returned, and stores it in the key's cell.
func (v *view) change(write *kv.Op) error {
	c := v.find(write.Key)
	allowedKind := write.Kind == kv.OpPut || write.Kind == kv.OpDelete || write.Kind == kv.OpTouch
	if c == nil || c.write != nil || write.If != kv.Always || !allowedKind {
		return fmt.Errorf("%w: the runner returned an unexpected %v of %q", kv.ErrInvalid, write.Kind, write.Key)
	}
	if err := v.server.checkGrowth(write); err != nil {
		return err
	}
	c.write = write
	return v.server.validate(write)
}

// pin makes an operation conditional on the version of the key that the turn has read.
func (c *cell) pin(op *kv.Op) {
	op.Key = c.key
	op.If = kv.IfAbsent
	if c.Found {
		op.If, op.Version = kv.IfVersion, c.Version
	}
}

// conditional returns the key's part in the turn's transaction: its write or, if it was only read, a get that checks
// its version.
func (c *cell) conditional() kv.Op {
	op := kv.Op{Kind: kv.OpGet}
	if c.write != nil {
		op = *c.write
	}
	c.pin(&op)
	return op
}

// rewrite returns the conditional write that commits a turn on this key alone. If the turn has not changed the key, the
// write repeats the current state, and serves only to store the receipts.
func (c *cell) rewrite() kv.Op {
	op := kv.Op{Kind: kv.OpDelete}
	switch {
	case c.write != nil:
		op = *c.write
	case c.Found:
		op = kv.Op{Kind: kv.OpPut, Value: c.Value, Flags: c.Flags, Form: c.Form, Shrinks: true}
		if c.Manifest {
			op.Kind = kv.OpManifest
		}
	}
	c.pin(&op)
	return op
}

// Pages implements kv.Tag. Pages normally have the turn's hash tag. Those that do not may belong to another key range,
// or to another server.
func (v *view) Pages(ops []kv.Op) []kv.Answer {
	s := v.server
	answers := make([]kv.Answer, len(ops))
	var own []kv.Op
	var ownAt, foreign []int
	var by []authority
	for i := range ops {
		op, a := ops[i], &answers[i]
		a.Index = i
		place, err := s.PlaceOf(op.Key)
		if err == nil {
			err = s.validate(&op)
		}
		a.Err = err
		if err != nil {
			continue
		}
		keyRange := v.keyRange
		if !keyRange.Arc.Contains(place) {
			keyRange = s.owner.Owning(place, &op)
		} else if op.Reads() {
			if r, ok := v.readLocal(&op); ok {
				a.Result.Show(v.Now(), &r, op.Bare)
				continue
			}
		}
		if keyRange == nil {
			foreign = append(foreign, i)
			continue
		}
		if !op.Reads() {
			op.Request = s.newRequest()
		}
		own = append(own, op)
		ownAt = append(ownAt, i)
		by = append(by, authority{ballot: keyRange.Ballot, brief: true})
	}
	for i, a := range s.serveOwn(own, func(i int) *authority { return &by[i] }) {
		answers[ownAt[i]].Result, answers[ownAt[i]].Err = a.Result, a.Err
	}
	if len(foreign) > 0 {
		v.forward(ops, foreign, answers)
	}
	return answers
}

// forward executes the operations with the given indexes at their owners.
func (v *view) forward(ops []kv.Op, indexes []int, answers []kv.Answer) {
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
