package keyindex

import (
	"strconv"
	"testing"
)

// Among this many keys, about 18 pairs have the same hash.
func TestFind(t *testing.T) {
	var x Index
	var keys [][]byte
	keyAt := func(i int) []byte { return keys[i] }
	for i := range 400_000 {
		key := []byte(strconv.Itoa(i))
		if at, found := x.Find(key, keyAt); found {
			t.Fatalf("found %s at %d before it was appended", key, at)
		}
		keys = append(keys, key)
		x.Append(key)
	}
	if x.Len() != len(keys) {
		t.Errorf("Len() = %d, want %d", x.Len(), len(keys))
	}
	for i, key := range keys {
		if at, found := x.Find(key, keyAt); !found || at != i {
			t.Fatalf("Find(%s) = %d, %t; want %d, true", key, at, found, i)
		}
	}
}
