package setaside

import (
	"errors"
	"fmt"
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// lossyStore has lost the records at one ring position.
type lossyStore struct{ node.Store }

func (lossyStore) Lost() []ring.Arc { return []ring.Arc{{Through: ring.ID{}.Next()}} }

// A replay gives all readable records back before it reports a corrupt block.
func TestScanContinuesPastLostRecords(t *testing.T) {
	s := lazyStore{medium: InMemory(func() node.Store { return lossyStore{store.NewMemory()} })}
	entries := make([]entry, batch.Records+1)
	for i := range entries {
		key := fmt.Append(nil, i)
		entries[i].Record = node.Record{Place: ring.Hash(key), Key: key, Value: key, Version: node.Version{Time: 1, Origin: 1}}
	}
	if err := s.put(entries...); err != nil {
		t.Fatal(err)
	}
	visited := 0
	err := s.scan(ring.FullArc(), func(page []entry) error {
		visited += len(page)
		return nil
	})
	if visited != len(entries) || !errors.Is(err, node.ErrCorrupt) {
		t.Errorf("got %d entries and %v, want %d and node.ErrCorrupt", visited, err, len(entries))
	}
}
