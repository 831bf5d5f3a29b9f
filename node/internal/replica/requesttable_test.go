package replica

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/chordkv/chord/node/kv"
)

func TestRequestTableActsLikeTwoMaps(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var table requestTable
	var old map[kv.RequestID]kv.Version
	for _, offset := range []int{0, 0, 8, 8} { // the counter is in either half of the request
		young := make(map[kv.RequestID]kv.Version)
		request := func(n uint64) (r kv.RequestID) {
			binary.BigEndian.PutUint64(r[offset:], n)
			return r
		}
		check := func(r kv.RequestID) {
			t.Helper()
			want, known := young[r]
			if !known {
				want, known = old[r]
			}
			table.prefetch(r)
			if got, ok := table.get(r); got != want || ok != known {
				t.Fatalf("request %x: got %v, %v, want %v, %v", r, got, ok, want, known)
			}
		}
		for !table.full() {
			r, v := request(random.Uint64N(2*requestGeneration)), kv.Version{Time: random.Uint64N(2)}
			check(r)
			if random.IntN(3) > 0 {
				table.set(r, v)
				young[r] = v
			} else {
				table.remove(r, v)
				for _, generation := range []map[kv.RequestID]kv.Version{young, old} {
					if generation[r] == v {
						delete(generation, r)
					}
				}
			}
			check(r)
		}
		for n := range uint64(2 * requestGeneration) {
			check(request(n))
		}
		if got := cap(table.entries[table.young]); got != requestGeneration {
			t.Errorf("a full generation has room for %d requests, want %d", got, requestGeneration)
		}
		table.turn()
		old = young
	}
}
