package door_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

func TestClear(t *testing.T) {
	keys := door.NewKeys(doortest.New(t))
	var ops []node.Op
	for i := range 2000 {
		ops = append(ops, node.Op{Kind: node.OpPut, Key: fmt.Appendf(nil, "%d", i)})
	}
	keys.DoAll(t.Context(), ops)
	if err := keys.Clear(t.Context(), func(key []byte) bool { return !bytes.HasPrefix(key, []byte("7")) }); err != nil {
		t.Fatal(err)
	}
	for i := range ops {
		ops[i].Kind = node.OpGet
	}
	for i, a := range keys.DoAll(t.Context(), ops) {
		if want := ops[i].Key[0] == '7'; a.Err != nil || a.Result.Found != want {
			t.Fatalf("%s: found %v, %v, want %v", ops[i].Key, a.Result.Found, a.Err, want)
		}
	}
}
