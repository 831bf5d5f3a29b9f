package doortest

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// MeteredStore is an in-memory store that counts the records that it lists.
type MeteredStore struct {
	contract.Store
	Listed atomic.Int64
}

// NewMeteredStore returns an empty store.
func NewMeteredStore() *MeteredStore {
	return &MeteredStore{Store: contract.StoreOf(store.NewMemory())}
}

// List implements node.Store.
func (s *MeteredStore) List(arc ring.Arc, from node.Cursor, limit int) ([]node.Entry, error) {
	entries, err := s.Store.List(arc, from, limit)
	s.Listed.Add(int64(len(entries)))
	return entries, err
}

// ReadBatch implements contract.Store. It goes through List, so that bulk copies count too.
func (s *MeteredStore) ReadBatch(arc ring.Arc, from node.Cursor, limit bulk.Limit) ([]node.Record, error) {
	return bulk.ReadByKey(s, arc, from, limit)
}

// Fill gives a database n keys, starting at "key:0". That is much faster than writing them through a server.
func (s *MeteredStore) Fill(t testing.TB, db, n int) {
	t.Helper()
	records := make([]node.Record, n)
	for i := range records {
		key := fmt.Appendf(nil, "%skey:%d", keyspace.DatabasePrefix(db), i)
		records[i] = node.Record{Place: ring.BySlot.Of(key), Key: key, Value: []byte("v"), Version: node.Version{Time: 1, Origin: 1}}
	}
	if _, err := s.Apply(records); err != nil {
		t.Fatal(err)
	}
}
