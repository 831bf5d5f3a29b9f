package node_test

import (
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// Events.Gone reports each deleted or expired key exactly once, whichever server receives the delete and whichever
// writes follow.
func TestGone(t *testing.T) {
	inCluster(t, 7, node.DefaultConfig(), func(c *cluster) {
		var mu sync.Mutex
		told := map[string]int{}
		c.gone = func(key string, expired bool) {
			mu.Lock()
			defer mu.Unlock()
			told[fmt.Sprint(key, " ", expired)]++
		}
		procs := c.bootstrap(5, 2)
		c.converge(10 * time.Second)
		want := map[string]int{}
		for i := range 20 {
			p, key := procs[i%5], func(what string) string { return fmt.Sprint(what, i) }
			c.put(p, key("stays"), "v")
			c.do(p, expiring(key("deleted"), "v", time.Hour))
			c.do(p, node.Op{Kind: node.OpDelete, Key: []byte(key("deleted"))})
			c.do(p, node.Op{Kind: node.OpDelete, Key: []byte(key("deleted"))}) // the key is already deleted
			removal := node.Op{Kind: node.OpDelete, Key: []byte(key("removed")), If: node.IfVersion}
			removal.Version = c.do(p, put(key("removed"), "v", node.IfAbsent)).Version
			c.do(p, removal)
			want[key("deleted")+" false"], want[key("removed")+" false"] = 1, 1
			for _, what := range []string{"expired", "overwritten", "created", "late"} { // the key "late" is deleted after it has expired
				c.do(p, expiring(key(what), "v", time.Second))
				want[key(what)+" true"] = 1
			}
		}
		time.Sleep(time.Second)
		for i, p := range procs {
			for i := i; i < 20; i += 5 {
				c.put(p, fmt.Sprint("overwritten", i), "w")
				c.do(p, put(fmt.Sprint("created", i), "w", node.IfAbsent))
				c.do(p, node.Op{Kind: node.OpDelete, Key: []byte(fmt.Sprint("late", i))})
			}
		}
		time.Sleep(6 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		if !maps.Equal(told, want) {
			t.Errorf("told %v, want %v", told, want)
		}
	})
}

// A server that restarts does not report the values that expired while it was down, because other servers have already
// reported them.
func TestGoneBefore(t *testing.T) {
	inCluster(t, 8, node.DefaultConfig(), func(c *cluster) {
		var mu sync.Mutex
		told := map[string]int{}
		c.gone = func(key string, _ bool) {
			mu.Lock()
			defer mu.Unlock()
			told[key]++
		}
		procs := c.bootstrap(4, 2)
		c.converge(10 * time.Second)
		for i := range 40 {
			c.do(procs[0], expiring(fmt.Sprint("key", i), "v", 30*time.Second))
		}
		back := procs[3]
		c.kill(back)
		time.Sleep(time.Minute)
		again := c.restart(back.id, back.addr, back.store)
		if err := again.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
			t.Fatal(err)
		}
		c.converge(time.Minute)
		time.Sleep(time.Minute)
		mu.Lock()
		defer mu.Unlock()
		for i := range 40 {
			if key := fmt.Sprint("key", i); told[key] != 1 {
				t.Errorf("%s was told %d times", key, told[key])
			}
		}
	})
}

// The owner of an expired collection reports its pages as unused, and reports no other keys. A write that overwrites a
// collection returns the old value, whether or not the collection has expired.
func TestOrphaned(t *testing.T) {
	inCluster(t, 9, node.DefaultConfig(), func(c *cluster) {
		var mu sync.Mutex
		told := map[string]int{}
		c.orphaned = func(key string, pages uint64) {
			mu.Lock()
			defer mu.Unlock()
			if pages == 0x0102030405060708 {
				told[key]++
			}
		}
		procs := c.bootstrap(5, 2)
		c.converge(10 * time.Second)
		head := []byte{node.Paged, 1, 2, 3, 4, 5, 6, 7, 8, 9}
		collection := func(key string, ttl time.Duration) node.Op {
			return node.Op{Kind: node.OpPut, Key: []byte(key), Value: head, Form: node.List, TTL: ttl}
		}
		want := map[string]int{}
		for i := range 20 {
			key := fmt.Sprint("key", i)
			c.do(procs[0], collection(key, time.Second))
			c.do(procs[0], expiring(fmt.Sprint("plain", i), string(head), time.Second))
			want[key] = 1
		}
		c.do(procs[0], collection("late", time.Second))
		c.do(procs[0], collection("live", 0))
		time.Sleep(time.Second)
		for _, key := range []string{"late", "live"} {
			if r := c.do(procs[1], node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte("v")}); string(r.Replaced) != string(head) {
				t.Errorf("who overwrites %s is told %q", key, r.Replaced)
			}
		}
		if r := c.do(procs[1], collection("live", 0)); r.Replaced != nil {
			t.Errorf("who overwrites a plain value is told %q", r.Replaced)
		}
		if r := c.do(procs[1], collection("live", 0)); r.Replaced != nil {
			t.Errorf("who changes a collection is told %q", r.Replaced)
		}
		time.Sleep(6 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		if !maps.Equal(told, want) {
			t.Errorf("told %v, want %v", told, want)
		}
	})
}
