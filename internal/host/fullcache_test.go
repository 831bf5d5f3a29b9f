package host

import (
	"bufio"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// ownedTag returns a hash tag whose keys the server owns.
func (s *limited) ownedTag() string {
	for i := 0; ; i++ {
		tag := fmt.Sprintf("{%d}", i)
		for _, arc := range s.core.OwnedArcs() {
			if arc.Contains(ring.BySlot.Of([]byte(tag))) {
				return tag
			}
		}
	}
}

// takeMemory uses some of the server's memory limit until the returned store is closed. Repair cannot copy or remove
// the records of that store.
func (s *limited) takeMemory(bytes int) node.Store {
	s.t.Helper()
	ballast := store.NewMemoryIn(s.options.capacity)
	record := node.Record{Key: []byte("ballast"), Value: make([]byte, bytes), Version: node.Version{Time: 1}}
	if _, err := ballast.Replace([]node.Record{record}, []node.Version{{}}); err != nil {
		s.t.Fatal(err)
	}
	return ballast
}

// An owner with free memory evicts for the sake of its full replicas. Those accept writes to their own keys too,
// although they have nothing to evict.
func TestCacheWithSmallReplicas(t *testing.T) {
	memnet.Run(t, "lower limits", func(t *testing.T) { overfillReplicas(t, startUnequal(t, "0=1GiB", 64<<20, 2<<20, 2<<20)) })
	memnet.Run(t, "more data", func(t *testing.T) {
		testtier.FullOnly(t)
		all := startUnequal(t, "0=1GiB", 64<<20, 6<<20, 6<<20)
		for _, s := range all[1:] {
			s.takeMemory(4 << 20)
		}
		overfillReplicas(t, all)
	})
}

func overfillReplicas(t *testing.T, all []*limited) {
	c, memcached := all[0].client, visit(t, all[0].Doors()[1])
	replies, value := bufio.NewReader(memcached), strings.Repeat("v", 16<<10)
	for server, rounds := range []int{50, 3} { // the first server gets twice the memory of its replicas
		tag := all[server].ownedTag()
		for i := 0; i < rounds && !t.Failed(); i++ {
			key := fmt.Sprint(tag, i)
			c.want("+OK", "SET", key, value)
			c.want("+OK", "MSET", key+"a", value, key+"b", value)
			c.want(":1", "HSET", key+"h", "field", value)
			fmt.Fprintf(memcached, "set %sm 0 0 %d\r\n%s\r\n", key, len(value), value)
			if got, err := replies.ReadString('\n'); got != "STORED\r\n" {
				t.Fatalf("memcached: %q, %v", got, err)
			}
		}
	}
}

// Two larger servers form a quorum, but do not fill the third with their tombstones.
func TestCacheWithOneSmallServer(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		all := startUnequal(t, "0=1MiB", 64<<20, 65<<20, 1<<20)
		large, small, long := all[0].ownedTag(), all[2].ownedTag(), strings.Repeat("k", 900)
		for i := 0; i < 1500 && !t.Failed(); i++ {
			all[0].client.want("+OK", "SET", fmt.Sprint(large, long, i), "v")
			if i%50 == 0 {
				all[2].client.want("+OK", "SET", small, strings.Repeat("v", 8<<10))
			}
		}
	})
}

// Each kind of write to a cache waits for replicas that have used up even their reserve, and then takes effect once.
func TestCacheWaitsForReplicas(t *testing.T) {
	const script = "return redis.call('incr', KEYS[1]) + redis.call('incr', KEYS[2])"
	large := strings.Repeat("v", 100<<10)
	for name, write := range map[string]func(c *redisClient, key string){
		"put":         func(c *redisClient, key string) { c.want("+OK", "SET", key, "v") },
		"conditional": func(c *redisClient, key string) { c.want(":1", "SETNX", key, "v") },
		"program":     func(c *redisClient, key string) { c.want(":1", "RPUSH", key, "v") },
		"pages":       func(c *redisClient, key string) { c.want(":3", "RPUSH", key, large, large, large) },
		"script":      func(c *redisClient, key string) { c.want(":2", "EVAL", script, 2, key, key+"b") },
		"transaction": func(c *redisClient, key string) { c.want(":1", "MSETNX", key, "v", key+"b", "v") },
	} {
		if !testtier.Full() && name != "put" && name != "script" {
			continue
		}
		memnet.Run(t, name, func(t *testing.T) {
			all := startUnequal(t, "0=1GiB", 64<<20, 2<<20, 2<<20)
			time.Sleep(2 * node.DefaultConfig().MaxClockAhead) // a server that has just joined is no witness for a retry
			var ballast []node.Store
			for _, s := range all[1:] {
				ballast = append(ballast, s.takeMemory(3<<20))
			}
			time.AfterFunc(200*time.Millisecond, func() {
				for _, b := range ballast {
					b.Close()
				}
			})
			write(all[0].client, all[0].ownedTag())
		})
	}
}
