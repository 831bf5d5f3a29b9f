package doors_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/bradfitz/gomemcache/memcache"
)

func TestGomemcache(t *testing.T) {
	t.Run("chordd", func(t *testing.T) { testGomemcache(t, sharedRing(t)[1].Memcached) })
	t.Run("memcached", func(t *testing.T) { testGomemcache(t, memcachedServer(t).address) })
}

func testGomemcache(t *testing.T, address string) {
	c := memcache.New(address)
	defer c.Close()
	must(t, c.Ping())
	must(t, c.Set(&memcache.Item{Key: "item", Value: []byte("a value"), Flags: 7, Expiration: 3600}))
	item, err := c.Get("item")
	must(t, err)
	if string(item.Value) != "a value" || item.Flags != 7 {
		t.Errorf("get: %q, flags %d", item.Value, item.Flags)
	}

	item.Value = []byte("another")
	must(t, c.CompareAndSwap(item))
	if err := c.CompareAndSwap(item); !errors.Is(err, memcache.ErrCASConflict) {
		t.Errorf("swapped again: %v, want %v", err, memcache.ErrCASConflict)
	}
	if err := c.Add(&memcache.Item{Key: "item"}); !errors.Is(err, memcache.ErrNotStored) {
		t.Errorf("add of an existing key: %v, want %v", err, memcache.ErrNotStored)
	}

	var keys []string
	for i := range 100 {
		keys = append(keys, fmt.Sprint("many:", i))
		must(t, c.Set(&memcache.Item{Key: keys[i], Value: []byte("9")}))
	}
	if items, err := c.GetMulti(append(keys, "missing")); len(items) != len(keys) || err != nil {
		t.Errorf("%d of %d keys, %v", len(items), len(keys), err)
	}
	if n, err := c.Increment("many:0", 1); n != 10 || err != nil {
		t.Errorf("incremented to %d, %v", n, err)
	}
	must(t, c.Touch("item", 100))
	must(t, c.Delete("item"))
	if _, err := c.Get("item"); !errors.Is(err, memcache.ErrCacheMiss) {
		t.Errorf("get after delete: %v, want %v", err, memcache.ErrCacheMiss)
	}
}
