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

// view implements kv.Tag. It remembers the keys that a turn has read, and the writes that the Runner has returned.
type view struct {
	server   *Server
	keyRange *owner.Range
	name     []byte // of the queue
	tagged   bool
	cells    []*cell          // in the order of first use
	byKey    map[string]*cell // only if there are several
}

// cell is the state of one key at the start of a turn.
type cell struct {
	kv.Result
	key      []byte
	receipts kv.Receipts
	table    receiptTable // receipts, decoded on first use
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

func (v *view) find(key []byte) *cell {
	if len(v.cells) == 1 && bytes.Equal(v.cells[0].key, key) {
		return v.cells[0]
	}
	return v.byKey[string(key)]
}

// use makes a key part of the turn.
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

// look reads a key from the local store, if a quorum certainly has the same record. A program must not build on a write
// that may still be lost. The turn's commit confirms that no newer owner exists.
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

// read returns the committed state of a key.
func (v *view) read(key []byte) (*cell, error) {
	c := &cell{key: key}
	get := kv.Op{Kind: kv.OpGet, Key: key}
	if r, ok := v.readLocal(&get); ok {
		c.Show(v.Now(), &r, false)
		c.receipts = r.Receipts
		return c, nil
	}
	place, err := v.server.PlaceOf(key)
	if err == nil && !v.tagged { // shutting a tag has waited for all its writes
		err = v.server.awaitOverdue(place)
	}
	if err != nil {
		return nil, err
	}
	a := v.server.serveOwn([]kv.Op{get}, under(v.keyRange.Ballot))[0]
	if a.Err != nil {
		return nil, a.Err
	}
	// The local store now has that record or a later one. Only turns change receipts, so both have the same.
	r, err := v.server.replica.ReadBy(v.keyRange.Ballot, place, key)
	c.Result, c.receipts = a.Result, r.Receipts
	return c, err
}

// straddlesExpiry reports whether the turn has found one key expired, and another alive that expires no later. The keys
// were never in that state at the same time.
func (v *view) straddlesExpiry() bool {
	var passed int64
	for _, c := range v.cells {
		if !c.Found {
			passed = max(passed, c.Expires)
		}
	}
	return slices.ContainsFunc(v.cells, func(c *cell) bool { return c.Found && c.Expires != 0 && c.Expires <= passed })
}

// change notes a write that the Runner has returned.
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

// pin makes an operation conditional on the state that the turn has read.
func (c *cell) pin(op *kv.Op) {
	op.Key = c.key
	op.If = kv.IfAbsent
	if c.Found {
		op.If, op.Version = kv.IfVersion, c.Version
	}
}

// conditional returns the key's part of a transaction.
func (c *cell) conditional() kv.Op {
	op := kv.Op{Kind: kv.OpGet}
	if c.write != nil {
		op = *c.write
	}
	c.pin(&op)
	return op
}

// rewrite returns the key's conditional write. If the value has not changed, the write only serves to store receipts.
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
