package chord_test

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

func waitFor(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); !condition(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func TestEmbeddedServerServesApplications(t *testing.T) {
	memnet.Bubble(t, testEmbeddedServerServesApplications)
}

func testEmbeddedServerServesApplications(t *testing.T) {
	ctx, cfg := t.Context(), chord.Config{
		Resp: freeport.Take(t), RespSingle: freeport.Take(t), RespPasswordFile: filepath.Join(t.TempDir(), "password"),
		Memcached: freeport.Take(t), MemcachedDB: 1, Evict: []string{"1=1MiB"},
	}
	if err := os.WriteFile(cfg.RespPasswordFile, []byte("sesame\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	start(t, cfg)
	connect := func(addr, password string, db int) *redis.Client {
		rdb := redis.NewClient(&redis.Options{Addr: addr, Dialer: network.Dial, Password: password, DB: db, ReadTimeout: testTimeout})
		t.Cleanup(func() { rdb.Close() })
		return rdb
	}
	if err := connect(cfg.Resp, "", 0).Get(ctx, "k").Err(); !redis.HasErrorPrefix(err, "NOAUTH") {
		t.Errorf("without the password: %v", err)
	}
	if err := connect(cfg.RespSingle, "sesame", 0).Eval(ctx, "return redis.call('MSET', KEYS[1], 1, KEYS[2], 2)", []string{"a", "b"}).Err(); err != nil {
		t.Errorf("a script on two keys at the single-shard port: %v", err)
	}

	cache := connect(cfg.Resp, "sesame", 1)
	conn, err := network.Dial(t.Context(), "tcp", cfg.Memcached)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "set k 0 0 1\r\nv\r\n")
	if reply, err := bufio.NewReader(conn).ReadString('\n'); cache.Get(ctx, "k").Val() != "v" {
		t.Errorf("memcached replied %q, %v, but the key is not in database 1", reply, err)
	}
	var keys []string
	for i := range 60 {
		keys = append(keys, fmt.Sprint(i))
		waitFor(t, "the cache accepts a write", func() bool { return cache.Set(ctx, keys[i], make([]byte, 50<<10), 0).Err() == nil })
	}
	waitFor(t, "keys are evicted", func() bool {
		n, err := cache.Exists(ctx, keys...).Result()
		return err == nil && n <= 20
	})
}

func TestApplicationSettingsAreValidated(t *testing.T) {
	_, err := chord.Start(t.Context(), chord.Config{
		Listen: "127.0.0.1:0", RespSingle: "nowhere", RespPasswordFile: filepath.Join(t.TempDir(), "missing"), MemcachedDB: 99, Evict: []string{"lots"},
	})
	for _, field := range []string{"Config.RespSingle:", "Config.RespPasswordFile:", "Config.MemcachedDB must", "Config.Evict:"} {
		if !strings.Contains(fmt.Sprint(err), field) {
			t.Errorf("the error does not contain %q: %v", field, err)
		}
	}
}
