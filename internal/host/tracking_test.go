package host

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// Specification: "Routine work invalidates nothing." Beside the cached keys, a job queue creates tombstones, keys expire,
// another database evicts keys, and snapshots are taken. The full tier runs for 30 minutes with the default settings.
func TestRoutineWorkKeepsClientCaches(t *testing.T) {
	memnet.Bubble(t, testRoutineWorkKeepsClientCaches)
}

func testRoutineWorkKeepsClientCaches(t *testing.T) {
	cfg, usual := inMemory(), DefaultConfig()
	cfg.Resp, cfg.Evict, cfg.VNodes = "127.0.0.1:0", []string{"1=1MiB"}, testtier.Pick(2, usual.VNodes)
	cfg.TombstoneGrace = testtier.Pick(20*time.Second, usual.TombstoneGrace)
	duration, pace := testtier.Pick(time.Minute, 30*time.Minute), testtier.Pick(time.Second, 100*time.Millisecond)
	r := runRing(t, []Config{cfg, cfg, cfg}, Options{})
	awaitBound(t, r, 1)
	time.Sleep(10 * time.Second) // until the last server owns its key ranges
	connect := func(server, db int) *redisClient {
		c := newRedisClient(t, visit(t, r[server].Doors()[0]))
		c.want("+OK", "select", db)
		return c
	}
	var workers, caches []*redisClient
	for _, db := range []int{0, 17} {
		worker, mget := connect(0, db), []any{"mget"}
		for i := range 100 {
			mget = append(mget, fmt.Sprint("setting", i))
			worker.want("+OK", "set", mget[i+1], "v")
		}
		for server := range r {
			c := connect(server, db)
			c.do("hello", 3)
			c.want("+OK", "client", "tracking", "on")
			c.want(strings.Repeat("v ", 99), mget...)
			caches = append(caches, c)
		}
		workers = append(workers, worker)
	}

	evicting, operator, began := connect(1, 1), client(t, r[2].Addr()), time.Now()
	written := 0
	for n := 0; time.Since(began) < duration && !t.Failed(); n++ {
		for _, w := range workers {
			job := fmt.Sprint("job", n)
			w.want(":1", "hset", job, "state", "new")
			w.want(":1", "lpush", "{q}waiting", job)
			w.want(job, "brpoplpush", "{q}waiting", "{q}active", 1)
			w.want("+OK", "set", "result-"+job, "done", "ex", 3)
			w.want(":1", "lrem", "{q}active", 1, job)
			w.want(":1", "del", job)
		}
		evicting.must("set", n, strings.Repeat("v", testtier.Pick(32<<10, 16<<10)))
		written++
		if n%int(duration/pace/4) == 0 {
			if _, err := takeVersions(t, operator, func() {}); err != nil {
				t.Fatal(err)
			}
		}
		if reply := caches[n%len(caches)].do("ping"); reply != "+PONG" {
			t.Fatalf("after %v, client %d got %q", time.Since(began), n%len(caches), reply)
		}
		time.Sleep(pace)
	}

	// The quick tier writes only twice the cache's size. That forces evictions, but a server that owns few of the keys
	// may keep even the oldest.
	if got := evicting.must("dbsize"); got == fmt.Sprint(":", written) {
		t.Errorf("none of the %d keys was evicted", written)
	}
	if testtier.Full() {
		evicting.want(":0", "exists", 0, 1, 2)
	}
	if old, err := r[0].core.Do(t.Context(), node.Op{Kind: node.OpGet, Key: []byte("job0")}); err != nil || !old.Version.IsZero() {
		t.Errorf("the first tombstone has not been purged: %v, %v", old.Version, err)
	}
	for _, c := range caches {
		c.want("+PONG", "ping")
	}
	for _, w := range workers {
		w.want(":1", "del", "setting0")
	}
	time.Sleep(time.Second)
	for _, c := range caches {
		c.want(">2", "ping") // the keys were still tracked
	}
}
