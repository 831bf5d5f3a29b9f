package dash

import (
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/redisfloat"
	"github.com/chordkv/chord/node"
)

// elements is what a hash, list, set, sorted set or stream has, as far as anybody looks.
type elements struct {
	Count int      `json:"count"`
	First [][]part `json:"first"` // each a field and its value, a member and its score, or just an element
	Large bool     `json:"large"` // the elements are in other records, and are not shown
}

// part is a text of an element.
type part struct {
	Start string `json:"start"`
	Bytes int    `json:"bytes"` // of all of it
}

const (
	maxElements = 100 // shown
	maxPart     = 256 // bytes of each text

	// large begins the value of a collection whose elements are in other records.
	large = 2
)

// elementsOf reads a collection of clients of Redis. It returns nil for any other value.
func elementsOf(form node.Form, value []byte) *elements {
	if form == node.Plain || len(value) == 0 {
		return nil
	}
	if form == node.Stream {
		return entriesOf(value)
	}
	if value[0] == large {
		count, _ := collection.Count(form, value)
		return &elements{First: [][]part{}, Large: true, Count: count}
	}
	items, ok := collection.Parse(value)
	each := 1
	if form == node.Hash || form == node.SortedSet {
		each = 2
	}
	if !ok || len(items)%each != 0 {
		return nil
	}
	e := &elements{Count: len(items) / each, First: make([][]part, min(len(items)/each, maxElements))}
	for i := range e.First {
		texts := items[i*each:][:each]
		if form == node.SortedSet {
			score, ok := collection.Score(texts[1])
			if !ok {
				return nil
			}
			texts = [][]byte{texts[0], redisfloat.AppendScore(nil, score)}
		}
		for _, text := range texts {
			e.First[i] = append(e.First[i], part{base64Of(text[:min(len(text), maxPart)]), len(text)})
		}
	}
	return e
}
