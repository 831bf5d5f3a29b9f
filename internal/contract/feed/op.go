package feed

import (
	"math"

	"github.com/chordkv/chord/node/kv"
)

// Label names the event of a put or a delete that is part of another command, such as a RENAME across hash tags.
//
// The label is kept in Op.Initial, which every release forwards but uses only for increments. That field does not travel
// with a put that has neither a condition nor an expiry.
func Label(op *kv.Op, e Event) {
	if e != Written {
		op.Initial = math.MinInt64 + int64(e)
	}
}

// LabelOf returns the event that Label has set, or Written if there is none.
func LabelOf(op *kv.Op) Event {
	if op.Kind == kv.OpIncrement || op.Initial > math.MinInt64+math.MaxUint8 {
		return Written
	}
	return Event(op.Initial - math.MinInt64)
}

// AddWrite adds the events of the Redis command that is equivalent to a write. existed says whether the key had a value.
func (e *Events) AddWrite(op *kv.Op, existed bool) {
	expires := op.Expiring() && op.TTL != kv.Forever
	switch label := LabelOf(op); {
	case op.Kind == kv.OpDelete && !existed:
		return
	case label.Name() != "", label == Flushed && op.Kind == kv.OpDelete: // a gRPC client could send any number
		e.Add(op.Key, label)
		return
	case op.Kind == kv.OpDelete:
		e.Add(op.Key, Del)
	case op.Kind == kv.OpIncrement && !op.Unsigned: // every write of memcached's counters is reported as a SET
		e.Add(op.Key, IncrBy)
	case op.Kind == kv.OpAppend, op.Kind == kv.OpPrepend:
		e.Add(op.Key, Append)
	case op.Kind == kv.OpTouch:
		if !expires {
			e.Add(op.Key, Persist)
		}
	case op.Form != kv.Plain: // a whole collection, as from an import
		e.Add(op.Key, Restore)
		return
	default:
		e.Add(op.Key, Set)
	}
	if expires {
		e.Add(op.Key, Expire)
	}
}
