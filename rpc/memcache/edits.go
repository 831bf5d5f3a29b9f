package memcache

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/internal/item"
)

// This file executes the requests that read before they write. A read and a conditional write would keep failing on a
// busy key, so an edit runs as a program at the key's owner instead. However, the reply to a program is stored with the
// key. An edit that may return a value, or may have nothing to write, therefore becomes a program only if its key is busy.

const (
	// An edit skips the conditional write if its key has changed within busyWithin plus twice the duration of its read.
	busyWithin = 50 * time.Millisecond
	// cheapReply is the size of a value up to which a program may return it without an earlier conflict.
	cheapReply = 256
)

// update carries out a request that has an edit.
func (d *Door) update(ctx context.Context, q *request) {
	e := q.edit
	e.Key, e.Value, e.Bare = q.op.Key, q.op.Value, q.op.Bare
	if q.increments {
		q.result, q.err = increment(ctx, d.keys, e)
		if !errors.Is(q.err, errNeedsEdit) {
			return
		}
	}
	out, err := item.Outcome{}, door.ErrBusy
	if q.increments || !needsNoRead(e) { // after a refused increment, the edit usually writes nothing
		out, err = d.editOnce(ctx, e)
	}
	if errors.Is(err, door.ErrBusy) {
		out, err = d.editAtOwner(ctx, e)
	}
	if errors.Is(err, item.ErrDeclined) {
		out, err = editWith(ctx, e, d.keys.Update, func(*node.Result, *item.Outcome) bool { return false })
	}
	if !q.quiet {
		quota.From(ctx).Force(len(out.Value)) // the value has been admitted, and the reply still needs it
	}
	q.accept(&out, err)
}

// needsNoRead reports whether an edit has a short reply, and writes any item that it finds.
func needsNoRead(e *item.Edit) bool {
	switch e.Kind {
	case item.Count, item.Mark, item.Append, item.Prepend:
		return e.CAS == nil
	case item.Read:
		return e.Bare && e.Life != nil
	}
	return false
}

// editOnce attempts a conditional write, unless that is likely to fail. If the key is busy, the error is door.ErrBusy.
func (d *Door) editOnce(ctx context.Context, e *item.Edit) (item.Outcome, error) {
	began := time.Now()
	return editWith(ctx, e, d.keys.Internal(contract.InModule{}).UpdateOnce, func(old *node.Result, out *item.Outcome) bool {
		recent := old.Found && time.Since(time.UnixMilli(old.Version.Millis())) < busyWithin+2*time.Since(began)
		return recent && e.CAS == nil && len(out.Value) <= cheapReply // a matching CAS value shows that the key is quiet
	})
}

// updater is door.Keys.Update or a variant of it.
type updater func(ctx context.Context, key []byte, change door.Change) (node.Result, error)

// editWith applies an edit on this server. It fails with door.ErrBusy instead of a write for which busy reports true.
func editWith(ctx context.Context, e *item.Edit, update updater, busy func(*node.Result, *item.Outcome) bool) (out item.Outcome, err error) {
	var write *node.Op
	r, err := update(ctx, e.Key, func(old *node.Result) (*node.Op, error) {
		write, out = e.Apply(old)
		if write != nil && busy(old, &out) {
			return nil, door.ErrBusy
		}
		return write, nil
	})
	if write != nil {
		out.Version = r.Version
	}
	return out, err
}

// editAtOwner runs an edit as a program. After item.ErrDeclined, the program has had no effect.
func (d *Door) editAtOwner(ctx context.Context, e *item.Edit) (item.Outcome, error) {
	if !d.keys.Changes(ctx, e.Key) { // the owner does not check permissions
		return item.Outcome{}, item.ErrDeclined
	}
	r, err := d.keys.Do(ctx, door.Program(e.Key, e.Program(), true))
	if door.FailureOf(err) == door.Invalid {
		return item.Outcome{}, item.ErrDeclined
	}
	if err != nil {
		return item.Outcome{}, err
	}
	out, err := item.ParseReply(r.Value)
	if err != nil && !errors.Is(err, item.ErrDeclined) {
		err = fmt.Errorf("%w: decode the owner's reply: %w", node.ErrUnknown, err)
	}
	return out, err
}

// accept sets the result of a request from the outcome of its edit.
func (q *request) accept(out *item.Outcome, err error) {
	if q.err = err; err == nil {
		q.err = refused(out.Refused)
	}
	if q.edit.Kind == item.Claim && q.err == nil && out.Flags&item.Stale == 0 {
		// The item has been replaced since it was read, perhaps by a later command of the same pipeline. The client gets
		// the stale item, and was the first to see it.
		q.meta.won, q.meta.before = true, q.result.Left
		return
	}
	q.result = node.Result{
		Found: out.Found, Value: out.Value, Size: out.Size, Flags: out.Flags, Left: out.Left, Version: out.Version, Expires: out.Expires,
	}
	if m := q.meta; m != nil {
		m.before, m.made, m.won = out.Before, out.Missed, out.Won
	}
}

// optionalCAS returns nil for 0, which some commands take to mean any CAS value.
func optionalCAS(known *uint64) *uint64 {
	if known == nil || *known == 0 {
		return nil
	}
	return known
}
