package dash

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	redisstream "github.com/chordkv/chord/internal/redis/stream"
	"github.com/chordkv/chord/node"
)

// A collection is shown by its first elements, and not by the bytes in which it is kept.
func TestElements(t *testing.T) {
	value := func(items ...string) []byte {
		list := make([][]byte, len(items))
		for i, item := range items {
			list[i] = []byte(item)
		}
		return collection.Append(nil, list)
	}
	score := string(collection.AppendScore(nil, 1.5))
	id := redisstream.ID{Ms: 1}
	log, _ := (&redisstream.Snapshot{Entries: []redisstream.Entry{{ID: id, Fields: [][]byte{[]byte("a"), nil}}}, Last: id, Added: 1}).Encode()
	for _, test := range []struct {
		form  node.Form
		value []byte
		want  string
	}{
		{node.Plain, value("a"), "null"},
		{node.List, []byte("a program's own idea of a list"), "null"},
		{node.Hash, value("a"), "null"},
		{node.SortedSet, value("a", "b"), "null"},
		{node.List, value("a", "a"), `{"count":2,"first":[[{"start":"YQ","bytes":1}],[{"start":"YQ","bytes":1}]],"large":false}`},
		{node.Hash, value("a", ""), `{"count":1,"first":[[{"start":"YQ","bytes":1},{"start":"","bytes":0}]],"large":false}`},
		{node.SortedSet, value("a", score), `{"count":1,"first":[[{"start":"YQ","bytes":1},{"start":"MS41","bytes":3}]],"large":false}`},
		{node.Stream, value("a", "b"), "null"},
		{node.Stream, log, `{"count":1,"first":[[{"start":"MS0w","bytes":3},{"start":"YQ","bytes":1},{"start":"","bytes":0}]],"large":false}`},
		{node.Set, []byte{large, 1, 2, 3}, `{"count":0,"first":[],"large":true}`},
	} {
		if got, err := json.Marshal(elementsOf(test.form, test.value)); err != nil || string(got) != test.want {
			t.Errorf("a %v, %q: got %s, want %s, %v", test.form, test.value, got, test.want, err)
		}
	}
	many := make([]string, 1000)
	for i := range many {
		many[i] = fmt.Sprint(i, strings.Repeat("x", 1000))
	}
	e := elementsOf(node.List, value(many...))
	if last := e.First[len(e.First)-1][0]; e.Count != 1000 || len(e.First) != maxElements || last.Bytes != 1002 || len(last.Start) > 2*maxPart {
		t.Errorf("%d of %d elements, the last with %d bytes", len(e.First), e.Count, last.Bytes)
	}
}
