package doortest_test

import (
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
)

var _ door.Ring = (*doortest.Process)(nil)

// Every server can read and find what any server wrote, in a ring of one server or several.
func TestRing(t *testing.T) {
	t.Run("one", func(t *testing.T) {
		raced.Bubble(t, func(t *testing.T) {
			p := doortest.New(t)
			serves(t, p, p)
		})
	})
	t.Run("three", func(t *testing.T) {
		ring := doortest.Start(t, 3)
		serves(t, ring[0], ring[2])
	})
}

func serves(t *testing.T, writer, reader door.Ring) {
	var ops []node.Op
	for _, key := range []string{"a", "b", "a"} {
		ops = append(ops, node.Op{Kind: node.OpAppend, Key: []byte(key), Value: []byte(key)})
	}
	for _, a := range writer.DoAll(t.Context(), ops) {
		if a.Err != nil {
			t.Fatal(a.Err)
		}
	}
	if r, err := reader.Do(t.Context(), node.Op{Kind: node.OpGet, Key: []byte("a")}); err != nil || string(r.Value) != "aa" {
		t.Errorf("got %q, %v", r.Value, err)
	}
	var keys []string
	err := reader.Scan(t.Context(), ring.Arc{}, node.Cursor{}, rpc.ScanOptions{}, func(r node.Record) error {
		keys = append(keys, string(r.Key))
		return nil
	})
	if slices.Sort(keys); err != nil || !slices.Equal(keys, []string{"a", "b"}) {
		t.Errorf("found %q, %v", keys, err)
	}
}
