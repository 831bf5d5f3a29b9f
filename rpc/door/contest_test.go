package door_test

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// Whoever wants a lock learns whether it has it, however many others take and release it.
func TestContestedLocksAreCertain(t *testing.T) {
	keys := door.NewKeys(doortest.New(t))
	lock := node.Op{Kind: node.OpPut, Key: []byte("lock"), If: node.IfAbsent, TTL: time.Minute}
	var workers sync.WaitGroup
	for range 4 {
		workers.Go(func() {
			for range 1000 {
				switch _, err := keys.Do(t.Context(), lock); {
				case err == nil:
					if _, err := keys.Do(t.Context(), node.Op{Kind: node.OpDelete, Key: lock.Key}); err != nil {
						t.Errorf("release: %v", err)
					}
				case !errors.Is(err, node.ErrCondition):
					t.Errorf("take: %v", err)
				}
			}
		})
	}
	workers.Wait()
}
