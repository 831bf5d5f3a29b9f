package redis

import (
	"strconv"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/redisfloat"
	"github.com/chordkv/chord/node"
)

// changeField returns a change that computes a field's new value from its old one, which is 0 for a missing field. next
// writes the reply unless it returns an error.
func changeField(field []byte, event feed.Event, next func(old []byte, w *Reply) ([]byte, error)) Change {
	return editCollection(node.Hash, event, func(hash *collection.Collection, w *Reply) bool {
		old, found := collection.Get(hash, field)
		if !found {
			old = []byte("0")
		}
		value, err := next(old, w)
		if err != nil {
			w.Fail(err)
			return false
		}
		hash.Put(items{field, value})
		return true
	})
}

// addToField parses HINCRBY.
func addToField(args [][]byte) (Change, error) {
	n, ok := ParseInt(args[2])
	if !ok {
		return nil, ErrInteger
	}
	return changeField(args[1], feed.HIncrBy, func(old []byte, w *Reply) ([]byte, error) {
		before, ok := ParseInt(old)
		sum := before + n
		switch {
		case !ok:
			return nil, Error("ERR hash value is not an integer")
		case (sum > before) != (n > 0):
			return nil, ErrOverflow
		}
		w.Integer(sum)
		return strconv.AppendInt(nil, sum, 10), nil
	}), nil
}

// addFloatToField parses HINCRBYFLOAT.
func addFloatToField(args [][]byte) (Change, error) {
	n, ok := redisfloat.Parse(args[2])
	switch {
	case !ok:
		return nil, errFloat
	case n.IsInf():
		return nil, Error("ERR value is NaN or Infinity")
	}
	return changeField(args[1], feed.HIncrByFloat, func(old []byte, w *Reply) ([]byte, error) {
		before, ok := redisfloat.Parse(old)
		switch {
		case !ok:
			return nil, Error("ERR hash value is not a float")
		case before.IsInf():
			return nil, errInfinite
		}
		sum := redisfloat.Format(redisfloat.Sum(before, n))
		w.Bulk(sum)
		return sum, nil
	}), nil
}
