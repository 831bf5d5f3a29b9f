package memcache

import (
	"context"
	"errors"
	"math"
	"strconv"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// This file executes incr, decr and ma. The key's owner does the arithmetic if it can. A read followed by a conditional
// write handles the remaining cases, but allows only one change per round trip, and fails on a busy counter.

// counting adds to a number, or takes away from it.
type counting struct {
	by      uint64
	down    bool
	known   uint64    // the only CAS number that the key may have; 0: any
	life    *lifetime // what the number gets; nil: it keeps its own
	initial *uint64   // what a key without a value gets; nil: there must be one
	born    lifetime  // that of the initial one
}

// errNeedsEdit means that nothing was applied, and that the request's edit must decide the outcome.
var errNeedsEdit = errors.New("the owner cannot change this number")

// atOwner changes the number without reading it first.
func (c *counting) atOwner(ctx context.Context, keys *door.Keys, key []byte) (node.Result, error) {
	if c.known != 0 || c.by > math.MaxInt64 {
		return node.Result{}, errNeedsEdit
	}
	op := node.Op{Kind: node.OpIncrement, Key: key, If: node.IfPresent, Add: int64(c.by), Unsigned: true}
	if c.down {
		op.Add = -op.Add
	}
	if c.life != nil {
		c.life.expire(&op)
	}
	// Bound: each further iteration needs another client to create the key, and the key to disappear again.
	for {
		r, err := keys.Do(ctx, op)
		switch {
		case err == nil:
			return node.Result{Found: true, Value: strconv.AppendInt(nil, r.Number, 10), Version: r.Version}, nil
		case !isConflict(err, node.Missing):
			return node.Result{}, orNeedsEdit(err)
		case c.initial == nil:
			return node.Result{}, err
		}
		create := node.Op{Kind: node.OpPut, Key: key, If: node.IfAbsent, Value: strconv.AppendUint(nil, *c.initial, 10)}
		c.born.expire(&create)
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

func (c *counting) edit(_ *request, old *node.Result) (*node.Op, node.Result, error) {
	write := &node.Op{Kind: node.OpPut, Flags: old.Flags}
	var n uint64
	switch {
	case !old.Found && c.initial == nil:
		return nil, node.Result{}, refused(node.Missing, old)
	case !old.Found:
		n = *c.initial
		c.born.expire(write)
	case c.known != 0 && c.known != cas(old.Version) && len(old.Value) > 0:
		return nil, node.Result{}, refused(node.Changed, old)
	default:
		err := readable(old)
		if err == nil {
			n, err = c.add(old)
		}
		if err != nil {
			return nil, node.Result{}, err
		}
		if c.life != nil {
			c.life.expire(write)
		}
	}
	write.Value = strconv.AppendUint(nil, n, 10)
	return write, node.Result{Found: true, Value: write.Value, Flags: write.Flags, Left: left(write, old)}, nil
}

// add returns the number that follows. Above the largest one comes 0; below 0 nothing does.
func (c *counting) add(old *node.Result) (uint64, error) {
	n, ok := unsigned(old.Value)
	switch {
	case !ok:
		return 0, refused(node.NotNumber, old)
	case !c.down:
		return n + c.by, nil
	}
	return n - min(n, c.by), nil
}
