package store_test

import (
	"bytes"
	"testing"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// The caller may reuse a record's buffers after storing it, for any key length and number of shards. A record that was
// read does not change when the key is overwritten.
func TestMemoryOwnsRecords(t *testing.T) {
	m := store.NewMemory()
	for i := range uint64(10_000) {
		key := bytes.Repeat(benchRecord(i).Key, 1+int(i%3)*2)
		want := bytes.Clone(key)
		for version := range uint64(2) {
			before, _, _ := m.Get(want)
			value := bytes.Repeat([]byte{byte(1 + version)}, int(i%100))
			r := kv.Record{Place: ring.Hash(key), Key: key, Value: value, Version: kv.Version{Time: 1 + version, Origin: 1}}
			if _, err := m.Apply([]kv.Record{r}); err != nil {
				t.Fatal(err)
			}
			clear(value)
			got, ok, err := m.Get(want)
			if !ok || err != nil || !bytes.Equal(got.Key, want) || len(got.Value) != len(value) || bytes.Count(got.Value, []byte{byte(1 + version)}) != len(value) {
				t.Fatalf("key %q: %v, %v, %v", want, got, ok, err)
			}
			if bytes.Count(before.Value, []byte{1}) != len(before.Value) {
				t.Fatalf("key %q: what was read before is now %v", want, before)
			}
		}
		clear(key)
		if got, ok, err := m.Get(want); !ok || err != nil || !bytes.Equal(got.Key, want) {
			t.Fatalf("key %q: %q, %v, %v", want, got.Key, ok, err)
		}
	}
}
