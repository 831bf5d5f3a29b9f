package dump

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/rdb"
	"github.com/chordkv/chord/node"
)

// ErrForeign means that a value has no serialization, although its form names a type of Redis.
var ErrForeign = errors.New("a program has stored the value in an encoding that Redis has no equivalent for")

var forms = []node.Form{
	rdb.String: node.Plain, rdb.List: node.List, rdb.Set: node.Set, rdb.SortedSet: node.SortedSet, rdb.Hash: node.Hash, rdb.Stream: node.Stream,
}

// FormOf returns the form in which Chord stores a type. It reports false if there is none.
func FormOf(t rdb.Type) (node.Form, bool) {
	if int(t) >= len(forms) {
		return node.Plain, false
	}
	return forms[t], true
}

// TypeOf is the inverse of [FormOf].
func TypeOf(form node.Form) rdb.Type { return rdb.Type(slices.Index(forms, form)) }

// Arrange puts the items of a collection in the order that [collection.Of] requires. It returns
// [collection.ErrDuplicate] if a name is not unique.
func Arrange(form node.Form, items [][]byte) error {
	if form == node.List {
		return nil
	}
	width := 2
	if form == node.Set {
		width = 1
	}
	elements := make([][2][]byte, len(items)/width)
	for i := range elements {
		copy(elements[i][:width], items[i*width:])
	}
	slices.SortFunc(elements, compareNames)
	for i := 1; i < len(elements); i++ {
		if compareNames(elements[i-1], elements[i]) == 0 {
			return collection.ErrDuplicate
		}
	}
	switch form {
	case node.Set, node.Hash: // as in Redis, a small one keeps the order in which its elements were added
		return nil
	case node.SortedSet:
		slices.SortFunc(elements, compareScores)
	}
	for i := range elements {
		copy(items[i*width:], elements[i][:])
	}
	return nil
}

func compareNames(a, b [2][]byte) int { return bytes.Compare(a[0], b[0]) }

func compareScores(a, b [2][]byte) int {
	x, _ := collection.Score(a[1])
	y, _ := collection.Score(b[1])
	if x != y {
		return cmp.Compare(x, y)
	}
	return compareNames(a, b)
}

// WriteElements encodes items of a list, set, hash or sorted set.
func WriteElements(enc *rdb.Encoder, form node.Form, items [][]byte) error {
	if form == node.List || form == node.Set {
		for _, item := range items {
			enc.Item(item)
		}
		return nil
	}
	for pair := range slices.Chunk(items, 2) {
		if form == node.Hash {
			enc.Field(pair[0], pair[1])
			continue
		}
		score, ok := collection.Score(pair[1])
		if !ok || math.IsNaN(score) {
			return ErrForeign
		}
		enc.Member(pair[0], score)
	}
	return nil
}
