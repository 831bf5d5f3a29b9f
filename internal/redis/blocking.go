package redis

import (
	"bytes"
	"math"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/redisfloat"
	"github.com/chordkv/chord/node"
)

// Blocking is a parsed command that waits until one of its keys has an element for it. The caller does the waiting: it
// tries Take or Move whenever a key may have changed. An attempt that writes no reply has found nothing.
type Blocking struct {
	Keys    [][]byte      // the keys to wait for, in order of preference
	Form    node.Form     // the type of collection to wait for
	Timeout time.Duration // 0 waits forever
	NoWait  bool          // LMPOP and ZMPOP try each key once

	Take func(key []byte) Change // pops from one key; nil if Move is set

	Move        Txn // moves an element from the only key to Destination
	Destination []byte
}

// popWaiting parses BLPOP and BRPOP.
func popWaiting(at listEnd) func([][]byte) (*Blocking, error) {
	return func(args [][]byte) (*Blocking, error) {
		last := len(args) - 1
		timeout, err := parseTimeout(args[last])
		return &Blocking{Keys: args[:last], Form: node.List, Timeout: timeout, Take: func(key []byte) Change {
			return editCollection(node.List, at.popEvent(), func(list *collection.Collection, w *Reply) bool {
				if list.Len() == 0 {
					return false
				}
				w.Array(2)
				w.Bulk(key)
				return w.popped(takeFrom(list, at, 1))
			})
		}}, err
	}
}

// withoutBlocking returns the ParseKey of a blocking command, for MULTI and scripts. none writes the reply if the key
// is empty.
func withoutBlocking(parse func(args [][]byte) (*Blocking, error), none func(w *Reply)) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		c, err := parse(args)
		if err != nil {
			return nil, err
		}
		for _, key := range c.Keys {
			if !bytes.Equal(key, c.Keys[0]) {
				return nil, ErrCrossSlot
			}
		}
		return orElse(c.Take(c.Keys[0]), none), nil
	}
}

// orElse returns a change that calls none if do writes no reply.
func orElse(do Change, none func(w *Reply)) Change {
	return func(v *Value, w *Reply) {
		from := len(w.Out)
		if do(v, w); len(w.Out) == from {
			none(w)
		}
	}
}

// parseTimeout parses a timeout in seconds.
func parseTimeout(arg []byte) (time.Duration, error) {
	if seconds, ok := ParseInt(arg); ok && seconds >= 0 && seconds <= math.MaxInt32 { // much cheaper than a big.Float
		return time.Duration(seconds) * time.Second, nil
	}
	f, ok := redisfloat.Parse(arg)
	if !ok {
		return 0, Error("ERR timeout is not a float or out of range")
	}
	seconds, _ := f.Float64()
	switch millis := math.Ceil(seconds * 1000); {
	case millis >= math.MaxInt64-float64(time.Now().UnixMilli()):
		return 0, Error("ERR timeout is out of range")
	case millis < 0:
		return 0, Error("ERR timeout is negative")
	case millis > float64(math.MaxInt64/time.Millisecond): // three centuries
		return 0, nil
	default:
		return time.Duration(millis) * time.Millisecond, nil
	}
}

// Len returns the number of elements in a key, or an error if the key has the wrong type.
func (b *Blocking) Len(v *Value) (int, error) {
	c, err := v.collection(b.Form)
	if err != nil {
		return 0, err
	}
	return c.Len(), nil
}

// Check is a [Change] that pops nothing, and replies only if the key has the wrong type.
func (b *Blocking) Check(v *Value, w *Reply) {
	if _, err := v.collection(b.Form); err != nil {
		w.Fail(err)
	}
}
