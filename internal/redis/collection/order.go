package collection

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"

	"github.com/zeebo/xxh3"
)

// order is the order of a tree's elements. It gives each element a key, and keys compare as bytes.
type order uint8

const (
	unordered order = iota // the elements have no keys, as in a list
	byHash                 // the hash of the name (8), then the name
	byScore                // the score (8), then the name
	byKey                  // the key of a stream's record
)

// key returns the key of an element.
func (o order) key(element [][]byte) []byte {
	if o == byKey {
		return element[0]
	}
	return numberedKey(o.number(element), element[0])
}

// keyBuffer holds the key of an element with a name of a usual length, so that a search allocates nothing.
type keyBuffer [64]byte

// keyIn is like key, but uses buf if the key fits.
func (o order) keyIn(buf *keyBuffer, element [][]byte) []byte {
	if o == byKey {
		return element[0]
	}
	return append(binary.BigEndian.AppendUint64(buf[:0], o.number(element)), element[0]...)
}

// keys returns the method key, or nil if the elements have no keys.
func (o order) keys() func(element [][]byte) []byte {
	if o == unordered {
		return nil
	}
	return o.key
}

// compare compares the key of an element with another key, without building it.
func (o order) compare(element [][]byte, key []byte) int {
	if o == byKey {
		return bytes.Compare(element[0], key)
	}
	if c := cmp.Compare(o.number(element), binary.BigEndian.Uint64(key)); c != 0 {
		return c
	}
	return bytes.Compare(element[0], key[8:])
}

// number returns the first eight bytes of an element's key.
func (o order) number(element [][]byte) uint64 {
	if o == byHash {
		return xxh3.Hash(element[0])
	}
	score, _ := Score(element[1])
	return scoreNumber(score)
}

// scoreNumber maps scores to integers of the same order.
func scoreNumber(score float64) uint64 {
	b := math.Float64bits(score + 0) // adding 0 turns -0 into 0
	if b>>63 == 1 {
		return ^b
	}
	return b | 1<<63
}

func scoreKey(score float64, name []byte) []byte { return numberedKey(scoreNumber(score), name) }

func numberedKey(number uint64, name []byte) []byte {
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, 8+len(name)), number), name...)
}
