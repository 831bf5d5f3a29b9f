package collection_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

func TestArena(t *testing.T) {
	var arena collection.Arena
	s := newHashStore(t)
	open := func(form node.Form, value []byte) *collection.Collection {
		c, ok := arena.Open(form, []byte(key), value, s.do, bulk)
		if !ok {
			t.Fatalf("cannot open %q", value)
		}
		return c
	}
	list, large := open(node.List, nil), open(node.List, nil)
	list.Insert(0, bytes.Fields([]byte("a b c")))
	large.Insert(0, bytes.Fields(bytes.Repeat([]byte("element "), 20)))
	value, err := list.Value()
	if err != nil || !large.Large() {
		t.Fatalf("large: %v, error: %v", large.Large(), err)
	}
	arena.Reset()

	hash, set := open(node.Hash, nil), open(node.Set, value)
	hash.Put(bytes.Fields([]byte("field value")))
	if hash != list || set == large {
		t.Error("the arena must reuse the small collection, and only that")
	}
	if got, want := fmt.Sprintf("%s %s %d", hash.All(), set.All(), large.Len()), "[field value] [a b c] 20"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
