package replica

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/chordkv/chord/node/kv"
)

func TestRequestTableActsLikeAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var table requestTable
	for _, offset := range []int{0, 8} { // the counter is in either half of the request
		want := make(map[kv.RequestID]kv.Version)
		for !table.full() {
			var r kv.RequestID
			binary.BigEndian.PutUint64(r[offset:], random.Uint64N(2*requestGeneration))
			v := kv.Version{Time: random.Uint64N(2)}
			if random.IntN(3) > 0 {
				table.set(r, v)
				want[r] = v
			} else if table.remove(r, v); want[r] == v {
				delete(want, r)
			}
			wanted, known := want[r]
			if got, ok := table.get(r); got != wanted || ok != known {
				t.Fatalf("request %x: got %v, %v, want %v, %v", r, got, ok, wanted, known)
			}
		}
		for r, v := range want {
			if got, ok := table.get(r); got != v || !ok {
				t.Fatalf("request %x in the full table: got %v, %v, want %v", r, got, ok, v)
			}
		}
		if cap(table.entries) != requestGeneration {
			t.Errorf("a full table has room for %d requests, want %d", cap(table.entries), requestGeneration)
		}
		table.clear()
		for r := range want {
			if _, ok := table.get(r); ok {
				t.Fatalf("request %x is known after clear", r)
			}
		}
	}
}
