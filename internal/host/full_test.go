package host

import (
	"bufio"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// limited is an in-memory server with a memory limit, a bounded database 0, or both.
type limited struct {
	*process
	t       *testing.T
	client  *redisClient
	fillers int
}

// startLimited starts a ring with the default tombstone grace period.
func startLimited(t *testing.T, servers, maxMemory int, evict string) []*limited {
	return startUnequal(t, evict, slices.Repeat([]int{maxMemory}, servers)...)
}

// startUnequal is like startLimited, with one memory limit for each server. Servers with the same limit as the first
// share that limit.
func startUnequal(t *testing.T, evict string, maxMemory ...int) (all []*limited) {
	cfgs := make([]Config, len(maxMemory))
	for i := range cfgs {
		cfgs[i] = inMemory()
		cfgs[i].Resp, cfgs[i].Memcached, cfgs[i].AllowFlush = "127.0.0.1:0", "127.0.0.1:0", true
		cfgs[i].MaxMemory = maxMemory[i]
		if evict != "" {
			cfgs[i].Evict = []string{evict}
		}
	}
	r := runRing(t, cfgs, Options{})
	if evict != "" {
		awaitBound(t, r, 0)
	}
	for _, p := range r {
		s := &limited{process: p, t: t}
		s.client = s.dial()
		all = append(all, s)
	}
	return all
}

func (s *limited) dial() *redisClient { return newRedisClient(s.t, visit(s.t, s.Doors()[0])) }

// fill writes strings until even an empty one is rejected.
func (s *limited) fill() {
	s.t.Helper()
	for _, size := range []int{16 << 10, 512, 0} {
		for value := strings.Repeat("f", size); ; s.fillers++ {
			got := s.client.do("SET", fmt.Sprint("filler", s.fillers), value)
			if strings.HasPrefix(got, "-OOM") {
				break
			}
			if got != "+OK" {
				s.t.Fatalf("while filling the store: %s", got)
			}
		}
	}
}

// useUpReserve adds a record of the size of the memory limit to a store that is at least half full.
func (s *limited) useUpReserve() {
	s.t.Helper()
	excess := node.Record{Key: []byte("excess"), Value: make([]byte, s.cfg.MaxMemory), Version: node.Version{Time: 1}}
	_, err := s.data.Records.Replace([]node.Record{excess}, []node.Version{{}})
	if err != nil || s.data.Records.Deletable() == nil {
		s.t.Fatalf("the reserve is not used up: %v", err)
	}
}

// A pop works even if its reply is too large for the reserve, and it leaves the store usable.
func TestLargePopInFullStore(t *testing.T) { memnet.Bubble(t, testLargePopInFullStore) }

func testLargePopInFullStore(t *testing.T) {
	s := startLimited(t, 1, 2<<20, "")[0]
	job := strings.Repeat("j", 10_000)
	for range 150 {
		s.client.must("RPUSH", "jobs", job)
	}
	s.fill()
	if got := s.client.do("LPOP", "jobs", 140); strings.Count(got, job) != 140 {
		t.Errorf("the large pop: %.100q", got)
	}
	s.client.want(job, "LPOP", "jobs")
	s.client.want(":1", "DEL", "filler0")
}

// Workers that read jobs without acknowledging them cannot use up the reserve that acknowledgments and deletes need.
func TestFullStreamCanBeDrained(t *testing.T) { memnet.Bubble(t, testFullStreamCanBeDrained) }

func testFullStreamCanBeDrained(t *testing.T) {
	s := startLimited(t, 1, 1<<20, "")[0]
	c := s.client
	c.must("EVAL", "for i = 1, 3000 do redis.call('xadd', KEYS[1], i .. '-1', 'f', 'v') end", 1, "jobs")
	c.must("XGROUP", "CREATE", "jobs", "workers", 0)
	s.fill()
	reads := 0
	for consumer := strings.Repeat("c", 100); ; reads++ {
		got := c.do("XREADGROUP", "GROUP", "workers", consumer, "COUNT", 50, "STREAMS", "jobs", ">")
		if strings.HasPrefix(got, "-OOM") {
			break
		}
		if !strings.HasPrefix(got, "jobs") {
			t.Fatalf("the pending entries have not used up their reserve: %.100q", got)
		}
	}
	if reads < 2 {
		t.Fatalf("only %d reads succeeded", reads)
	}
	for i := 1; i <= 100; i++ {
		c.want(":1", "XACK", "jobs", "workers", fmt.Sprint(i, "-1"))
		c.want(":1", "XDEL", "jobs", fmt.Sprint(i, "-1"))
	}
	c.want(":2900", "XTRIM", "jobs", "MAXLEN", 0)
}

// Deletes and renewals of existing keys work even after the whole reserve is used up.
func TestDeletesOutlastTheReserve(t *testing.T) { memnet.Bubble(t, testDeletesOutlastTheReserve) }

func testDeletesOutlastTheReserve(t *testing.T) {
	s := startLimited(t, 1, 1<<20, "")[0]
	s.fill()
	s.useUpReserve()
	s.client.want(":1", "EXPIRE", "filler0", 1000)
	s.client.want(":1", "DEL", "filler1")
}

// As in Redis, only the first write of a script can be rejected, and none if the script has the flag allow-oom.
func TestScriptsWhenFull(t *testing.T) { memnet.Bubble(t, testScriptsWhenFull) }

func testScriptsWhenFull(t *testing.T) {
	for _, s := range []*limited{startLimited(t, 1, 1<<20, "")[0], startLimited(t, 1, 0, "0=1MiB,noeviction")[0]} {
		c := s.client
		c.must("RPUSH", "{q}jobs", "a", "b", "c")
		s.fill()
		const pop, record = "redis.call('lpop', KEYS[1]);", "redis.call('hset', KEYS[2], 'done', ARGV[1]);"
		run := func(want, script, result string) {
			c.want(want, "EVAL", script+"return 7", 2, "{q}jobs", "{q}log", result)
		}
		run("-OOM", record+pop+record, "0")
		run("-OOM", record+"redis.call('rename', KEYS[2], KEYS[1]);", "0")
		run(":7", "#!lua flags=allow-oom\n"+record, "1")
		run(":7", pop+record, "2")
		c.want("b c", "LRANGE", "{q}jobs", 0, -1)
		c.want("2", "HGET", "{q}log", "done")

		// Such scripts cannot add data without limit.
		for i := 0; ; i++ {
			got := c.do("EVAL", "redis.call('del', KEYS[1]); return redis.call('set', KEYS[1], ARGV[1])", 1, i, strings.Repeat("v", 20_000))
			if strings.HasPrefix(got, "-OOM") {
				break
			}
			if i > 20 {
				t.Fatalf("the limit does not apply to scripts: %s", got)
			}
		}
		c.want("b", "LPOP", "{q}jobs")
	}
}

// A cache accepts writes on both ports, although its tombstones or its bound would exceed the store's memory. No
// deleted key returns.
func TestCacheNeverFills(t *testing.T) {
	for _, tt := range []struct {
		name    string
		servers int
		evict   string
	}{{"tombstones", 1, "0=1MiB"}, {"bound above the memory", 1, "0=1GiB,allkeys-lfu"}, {"replicas", 3, "0=1MiB"}} {
		memnet.Run(t, tt.name, func(t *testing.T) {
			if tt.name != "tombstones" {
				testtier.FullOnly(t)
			}
			all := startLimited(t, tt.servers, 2<<20, tt.evict)
			c, memcached := all[0].client, visit(t, all[0].Doors()[1])
			replies := bufio.NewReader(memcached)
			c.must("SET", "deleted", "v")
			c.must("DEL", "deleted")
			const rounds, each = 18, 50 // the keys with their overhead exceed the memory of the store
			for round := range rounds {
				mset, sets := []any{"MSET"}, ""
				for i := range each {
					mset = append(mset, fmt.Sprintf("%01000d", round*each+i), "v")
					for j := range 4 {
						sets += fmt.Sprintf("set %d.%0240d 0 0 1\r\nv\r\n", j, round*each+i)
					}
				}
				if got := c.do(mset...); got != "+OK" {
					t.Fatalf("MSET: %s", got)
				}
				c.want(":1", "HSET", round, "field", "v")
				fmt.Fprint(memcached, sets)
				for range 4 * each {
					if got, err := replies.ReadString('\n'); got != "STORED\r\n" {
						t.Fatalf("memcached: %q, %v", got, err)
					}
				}
			}
			for _, s := range all {
				s.client.want(":0", "EXISTS", "deleted")
			}
		})
	}
}

// An export and MEMORY USAGE do not protect keys from eviction. GET and TOUCH do.
func TestToolsDoNotUseKeys(t *testing.T) { memnet.Bubble(t, testToolsDoNotUseKeys) }

func testToolsDoNotUseKeys(t *testing.T) {
	s := startLimited(t, 1, 0, "0=1MiB,allkeys-lfu")[0]
	c, value := s.client, strings.Repeat("v", 16<<10)
	const keys, hot = 56, 10
	for i := range keys {
		c.must("SET", i, value)
	}
	for range 3 {
		for i := range hot {
			c.must([]string{"GET", "TOUCH"}[i%2], i)
		}
	}
	cold := rpc.ScanOptions{Only: func(key []byte) bool { return len(key) > 1 }}
	for range 6 {
		if err := s.doors.client.Scan(t.Context(), ring.FullArc(), node.Cursor{}, cold, func(node.Record) error { return nil }); err != nil {
			t.Fatal(err)
		}
		for i := hot; i < keys; i++ {
			c.must("MEMORY", "USAGE", i)
		}
	}
	for i := range 30 {
		c.must("SET", keys+i, value)
		for range 5 {
			c.must("GET", keys+i)
		}
	}
	for i := range hot {
		c.want(":1", "EXISTS", i)
	}
}

// A transaction that does not fit is rejected before it has taken any space from other writes.
func TestTransactionLargerThanFreeMemory(t *testing.T) {
	memnet.Bubble(t, testTransactionLargerThanFreeMemory)
}

func testTransactionLargerThanFreeMemory(t *testing.T) {
	s := startLimited(t, 1, 8<<20, "")[0]
	const script = "for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, ARGV[2]) end return 1"
	value := strings.Repeat("v", 50_000)
	eventually(t, func() error { // until the ring uses a data format with large transactions
		if got := s.client.do("EVAL", script, 1, "{t}", 200, value); !strings.HasPrefix(got, "-OOM") {
			return fmt.Errorf("got %.200s, want OOM", got)
		}
		return nil
	})
	if n := s.data.Records.Stats().Tombstones; n > 0 {
		t.Errorf("the rejected transaction has left %d tombstones", n)
	}
	s.client.want(":1", "EVAL", script, 1, "{t}", 100, value)
}
