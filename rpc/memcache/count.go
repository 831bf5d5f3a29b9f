package memcache

import (
	"context"
	"errors"
	"math"
	"strconv"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/internal/item"
)

// This file executes incr, decr and ma as increments at the key's owner, which costs less than an edit.

// errNeedsEdit means that nothing was applied, and that the request's edit must decide the outcome.
var errNeedsEdit = errors.New("an increment cannot change this number")

// increment executes an edit of the kind item.Count without reading the number first.
func increment(ctx context.Context, keys *door.Keys, e *item.Edit) (node.Result, error) {
	if e.CAS != nil || e.By > math.MaxInt64 {
		return node.Result{}, errNeedsEdit
	}
	op := node.Op{Kind: node.OpIncrement, Key: e.Key, If: node.IfPresent, Add: int64(e.By), Unsigned: true}
	if e.Down {
		op.Add = -op.Add
	}
	if e.Life != nil {
		e.Life.Expire(&op)
	}
	// Bound: each further iteration needs another client to create the key, and the key to disappear again.
	for {
		r, err := keys.Do(ctx, op)
		switch {
		case err == nil:
			return node.Result{Found: true, Value: strconv.AppendInt(nil, r.Number, 10), Version: r.Version}, nil
		case !isConflict(err, node.Missing):
			return node.Result{}, orNeedsEdit(err)
		case e.Born == nil:
			return node.Result{}, err
		}
		create := node.Op{Kind: node.OpPut, Key: e.Key, If: node.IfAbsent, Value: strconv.AppendUint(nil, e.Initial, 10)}
		e.Born.Expire(&create)
		r, err = keys.Do(ctx, create)
		if !isConflict(err, node.Exists) {
			return node.Result{Found: true, Value: create.Value, Version: r.Version}, orNeedsEdit(err)
		}
	}
}

func isConflict(err error, kind node.Conflict) bool {
	var c *node.ConditionError
	return door.FailureOf(err) == door.Refused && errors.As(err, &c) && c.Conflict == kind
}

// orNeedsEdit replaces the refusals that memcached might not share. It accepts white space around a number, and wraps
// around at 2^64. It reports a missing key even if the store is full. An older server rejects every unsigned
// increment as invalid.
func orNeedsEdit(err error) error {
	switch door.FailureOf(err) {
	case door.NotNumber, door.Overflow, door.Refused, door.Full, door.Invalid:
		return errNeedsEdit
	}
	return err
}
