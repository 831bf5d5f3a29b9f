package host

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/ring"
)

// A queue and expiring sessions keep working while one of three servers is down, with or without a cache, although their
// tombstones do not fit in memory. The test of the same name in internal/e2e has real servers and disks.
func TestLongOutage(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Run(t, "without a cache", func(t *testing.T) { longOutage(t, false) })
	memnet.Run(t, "with a cache", func(t *testing.T) { longOutage(t, true) })
}

func longOutage(t *testing.T, cached bool) {
	cfg := inMemory()
	cfg.Resp, cfg.MaxMemory, cfg.TombstoneGrace = "127.0.0.1:0", 1<<20, 20*time.Second
	if cached {
		cfg.Evict = []string{"1=1MiB"}
	}
	ctx, stop := context.WithCancel(context.Background())
	other := cfg
	other.MaxMemory++ // Servers with the same limit as the first would share its memory.
	servers, err := StartRing(ctx, []Config{cfg, other, other}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	lab := &Lab{Ring: servers, settings: func(int) Config { return cfg }}
	done := make(chan error)
	go func() { done <- lab.Run(ctx, context.Background()) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	if cached {
		awaitBound(t, servers, 1)
	}
	c, cache := newRedisClient(t, visit(t, servers[0].Doors()[0])), newRedisClient(t, visit(t, servers[1].Doors()[0]))
	cache.want("+OK", "SELECT", 1)
	n := 0
	run := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end) && !t.Failed(); n++ {
			key := fmt.Sprint(n, strings.Repeat("k", 900))
			c.want(":1", "HSET", "{jobs}"+key, "state", "new")
			c.want(":1", "LPUSH", "{jobs}", n)
			c.want(fmt.Sprint(n), "RPOP", "{jobs}")
			c.want(":1", "DEL", "{jobs}"+key)
			c.want("+OK", "SET", key, "user", "EX", 2)
			for i := 0; cached && i < 4; i++ {
				cache.want("+OK", "SET", fmt.Sprint(key, i), "page")
			}
			time.Sleep(200 * time.Millisecond)
		}
	}
	wantReplicas := func(want int) {
		t.Helper()
		promises, _ := servers[0].data.Records.Deeds() // an in-memory store never fails
		for _, p := range promises {
			if len(p.Group) != want && (want == cfg.Replicas || p.Arc.Contains(ring.BySlot.Of([]byte("{jobs}")))) {
				t.Errorf("key range %v has %d replicas, want %d", p.Arc, len(p.Group), want)
			}
		}
	}
	run(30 * time.Second)
	if err := lab.Kill(servers[2].local.Identity.String()); err != nil {
		t.Fatal(err)
	}
	run(2 * time.Minute)
	wantReplicas(2)
	if _, _, err := lab.Start(); err != nil {
		t.Fatal(err)
	}
	run(30 * time.Second)
	wantReplicas(3)
}
