package dash

import (
	"slices"

	"github.com/chordkv/chord/internal/redis/collection"
	redisstream "github.com/chordkv/chord/internal/redis/stream"
	"github.com/chordkv/chord/node"
)

// maxFields is how many fields of a stream entry are shown.
const maxFields = 10

// entriesOf is elementsOf for a stream. Each element is an ID, followed by fields and their values. The count is -1 if
// it is in a page that the head does not hold.
func entriesOf(value []byte) *elements {
	noPages := func(ops []node.Op) []node.Answer {
		return slices.Repeat([]node.Answer{{Err: node.ErrUnreachable}}, len(ops))
	}
	c, ok := collection.Open(node.Stream, nil, value, noPages, collection.Sizes{})
	if !ok {
		return nil
	}
	e := &elements{Count: -1, First: [][]part{}, Large: c.Large()}
	s, ok := redisstream.Open(c)
	if ok {
		e.Count = s.Length
	}
	if e.Large {
		return e
	} else if !ok {
		return nil
	}
	entries := s.Range(redisstream.ID{}, redisstream.MaxID, maxElements, false)
	for i := range entries.Len() {
		entry := entries.At(i, nil)
		var row []part
		for _, text := range slices.Insert(entry.Fields[:min(len(entry.Fields), 2*maxFields)], 0, entry.ID.Append(nil)) {
			row = append(row, part{base64Of(text[:min(len(text), maxPart)]), len(text)})
		}
		e.First = append(e.First, row)
	}
	return e
}
