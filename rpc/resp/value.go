package resp

import (
	"bytes"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// change is a command on one key, as a function of what the key has: it looks at it, changes it and replies. It is
// pure, because it may be asked again after another client has written the key. Several of them on one value are one
// write.
type change func(v *value, w *reply)

// value is what a key has while commands work on it.
type value struct {
	found  bool
	form   node.Form
	flags  uint64 // those of memcached's clients
	bytes  []byte // not to be changed in place
	size   int    // of the bytes, also if they were not read
	blocks bool   // the bytes say where the value is, which is too large for one record
	expiry expiry
	now    int64 // milliseconds since 1970
	home

	elements *collection.Collection // once a command has asked; if it has changed them, the bytes are missing

	old     *node.Result // the value as it was read
	written bool         // bytes, form or flags are new
	timed   bool         // the expiry is new
}

// expiry is when a value expires; zero for never.
type expiry struct {
	in time.Duration // from now on, by the clock of the key's owner
	at int64         // or then, in milliseconds since 1970
}

// read returns a value as a get found it.
func (v *value) read(r *node.Result, now int64) {
	*v = value{old: r, found: r.Found, now: now, home: v.home}
	if r.Found {
		v.form, v.flags, v.bytes, v.size, v.blocks = r.Form, r.Flags, r.Value, r.Size, r.Manifest
		v.expiry = expiry{in: r.Left, at: r.Expires}
	}
}

// set gives the key new plain bytes, whatever it had. They do not expire.
func (v *value) set(b []byte) {
	*v = value{old: v.old, now: v.now, home: v.home, found: true, bytes: b, size: len(b), written: true, timed: true}
}

// edit gives the key other bytes of the same form, or its first; flags and expiry stay.
func (v *value) edit(b []byte) {
	v.found, v.bytes, v.size, v.elements, v.written = true, b, len(b), nil, true
}

// remove leaves nothing. What the key gets afterwards does not expire with what it had.
func (v *value) remove() { *v = value{old: v.old, now: v.now, home: v.home, timed: true} }

// expire says when the value expires. If that has passed, it is gone.
func (v *value) expire(e expiry) {
	if e.past(v.now) {
		v.remove()
		return
	}
	v.expiry, v.timed = e, true
}

// op returns the write that makes the key have this value, nil if it has it already. Of a large collection, the rest is
// written before.
func (v *value) op() (*node.Op, error) {
	switch {
	case v.err != nil:
		return nil, v.err
	case !v.found && v.old.Found:
		return &node.Op{Kind: node.OpDelete}, nil
	case !v.found || !v.written && !v.timed:
		return nil, nil
	}
	op := &node.Op{Kind: node.OpTouch}
	if v.written {
		value := bytes.Clone(v.bytes)
		if v.elements != nil {
			var err error
			if value, err = v.elements.Value(); err != nil {
				return nil, err
			}
		}
		op = &node.Op{Kind: node.OpPut, Value: value, Flags: v.flags, Form: v.form}
	}
	if v.timed {
		op.TTL, op.Expires = v.expiry.op()
	}
	return op, nil
}

func (e expiry) never() bool { return e == expiry{} }

// past reports whether the time has come.
func (e expiry) past(now int64) bool { return e.in < 0 || e.at != 0 && e.in == 0 && e.at <= now }

// millis is the time left.
func (e expiry) millis(now int64) int64 {
	if e.in != 0 {
		return e.in.Milliseconds()
	}
	return e.at - now
}

// when is the time itself.
func (e expiry) when(now int64) int64 {
	if e.at != 0 {
		return e.at
	}
	return now + e.in.Milliseconds()
}

// op is the expiry as an operation says it.
func (e expiry) op() (ttl time.Duration, expires int64) {
	switch {
	case e.never():
		return node.Forever, 0
	case e.in != 0:
		return e.in, 0
	}
	return 0, e.at
}
