package door_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// freeCounter counts the attempts to free a value, each of which first asks for the ring's quorums.
type freeCounter struct {
	door.Ring
	attempts atomic.Int64
}

func (r *freeCounter) Hello(context.Context) (node.Hello, error) {
	r.attempts.Add(1)
	return node.Hello{}, errors.New("the test ends here")
}

// The frontends of a peer still free the blocks of chunked values, but not the pages of collections.
func TestPeerLeavesPagesToOwners(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		accept := func(ops []node.Op) []node.Answer { return make([]node.Answer, len(ops)) }
		list, _ := collection.Open(node.List, []byte("k"), nil, accept, collection.SizesFor(16<<10))
		list.Insert(0, [][]byte{make([]byte, 9000), make([]byte, 9000), make([]byte, 9000)})
		head, err := list.Value()
		if err != nil {
			t.Fatal(err)
		}
		for peer, want := range map[bool]int64{false: 2, true: 1} {
			r := new(freeCounter)
			keys := door.NewKeys(r)
			if peer {
				keys.Internal(contract.InModule{}).LeavePagesToOwners()
			}
			keys.Free([]byte("k"), head)
			keys.Free([]byte("k"), []byte("a manifest"))
			synctest.Wait()
			if got := r.attempts.Load(); got != want {
				t.Errorf("peer: %t: freed %d values, want %d", peer, got, want)
			}
		}
	})
}
