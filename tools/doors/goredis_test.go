package doors_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// eachRedis runs a test against a ring and then, to validate the test itself, against a real Redis.
func eachRedis(t *testing.T, test func(t *testing.T, at endpoint)) {
	t.Run("chordd", func(t *testing.T) { test(t, endpoint{"tcp", sharedRing(t)[2].Resp}) })
	t.Run("redis-server", func(t *testing.T) { test(t, redisServer(t)) })
}

func goRedis(t *testing.T, at endpoint) *redis.Client {
	c := redis.NewClient(&redis.Options{Network: at.network, Addr: at.address})
	t.Cleanup(func() { c.Close() })
	return c
}

func TestGoRedisEveryday(t *testing.T) {
	eachRedis(t, func(t *testing.T, at endpoint) {
		c, ctx := goRedis(t, at), t.Context()
		c.Del(ctx, "everyday", "counter")
		must(t, c.Set(ctx, "everyday", "a value", time.Hour).Err())
		if got, err := c.Get(ctx, "everyday").Result(); got != "a value" || err != nil {
			t.Errorf("get: %q, %v", got, err)
		}
		if left, err := c.TTL(ctx, "everyday").Result(); left < 59*time.Minute || left > time.Hour || err != nil {
			t.Errorf("ttl: %v, %v", left, err)
		}
		if _, err := c.Get(ctx, "missing").Result(); !errors.Is(err, redis.Nil) {
			t.Errorf("get of a missing key: %v, want redis.Nil", err)
		}
		if n, err := c.IncrBy(ctx, "counter", 41).Result(); n != 41 || err != nil {
			t.Errorf("incrby: %d, %v", n, err)
		}
		if got, err := c.MGet(ctx, "everyday", "missing", "counter").Result(); fmt.Sprint(got) != "[a value <nil> 41]" || err != nil {
			t.Errorf("mget: %v, %v", got, err)
		}
		if n, err := c.Del(ctx, "everyday", "missing", "counter").Result(); n != 2 || err != nil {
			t.Errorf("del: %d, %v", n, err)
		}
	})
}

func TestGoRedisPipelines(t *testing.T) {
	eachRedis(t, func(t *testing.T, at endpoint) {
		c, ctx := goRedis(t, at), t.Context()
		for name, pipelined := range map[string]redis.Pipeliner{"plain": c.Pipeline(), "transaction": c.TxPipeline()} {
			key := "pipelined:" + name
			pipelined.Del(ctx, key)
			var last *redis.IntCmd
			for range 100 {
				last = pipelined.Incr(ctx, key)
			}
			pipelined.Expire(ctx, key, time.Minute)
			if _, err := pipelined.Exec(ctx); err != nil || last.Val() != 100 {
				t.Errorf("%s: counted to %d, %v", name, last.Val(), err)
			}
		}
	})
}

func TestGoRedisWatch(t *testing.T) {
	eachRedis(t, func(t *testing.T, at endpoint) {
		c, ctx := goRedis(t, at), t.Context()
		must(t, c.Set(ctx, "watched", 1, 0).Err())
		change := func(meanwhile func()) error {
			return c.Watch(ctx, func(tx *redis.Tx) error {
				n, err := tx.Get(ctx, "watched").Int()
				if err != nil {
					return err
				}
				meanwhile()
				_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error {
					p.Set(ctx, "watched", n*2, 0)
					return nil
				})
				return err
			}, "watched")
		}
		must(t, change(func() {}))
		if err := change(func() { c.Set(ctx, "watched", 10, 0) }); !errors.Is(err, redis.TxFailedErr) {
			t.Errorf("transaction on a watched key that has changed: %v, want %v", err, redis.TxFailedErr)
		}
		if got := c.Get(ctx, "watched").Val(); got != "10" {
			t.Errorf("got %s, want 10", got)
		}
	})
}

// TestGoRedisLock uses the locking pattern from the Redis documentation.
func TestGoRedisLock(t *testing.T) {
	release := redis.NewScript(`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`)
	eachRedis(t, func(t *testing.T, at endpoint) {
		c, ctx := goRedis(t, at), t.Context()
		c.Del(ctx, "lock")
		for i, want := range []bool{true, false} {
			if got, err := c.SetNX(ctx, "lock", i, time.Minute).Result(); got != want || err != nil {
				t.Errorf("worker %d has the lock: %v, %v", i, got, err)
			}
		}
		for _, try := range []struct{ token, want int }{{1, 0}, {0, 1}, {0, 0}} {
			if got, err := release.Run(ctx, c, []string{"lock"}, try.token).Int(); got != try.want || err != nil {
				t.Errorf("released by %d: %d, %v; want %d", try.token, got, err, try.want)
			}
		}
	})
}

func TestGoRedisScan(t *testing.T) {
	eachRedis(t, func(t *testing.T, at endpoint) {
		c, ctx := goRedis(t, at), t.Context()
		want := make([]string, 1000)
		p := c.Pipeline()
		for i := range want {
			want[i] = fmt.Sprintf("scanned:%03d", i)
			p.Set(ctx, want[i], i, 0)
		}
		_, err := p.Exec(ctx)
		must(t, err)
		var got []string
		all := c.Scan(ctx, 0, "scanned:*", 50).Iterator()
		for key := range all.Vals(ctx) {
			got = append(got, key)
		}
		must(t, all.Err())
		slices.Sort(got)
		if !slices.Equal(slices.Compact(got), want) {
			t.Errorf("%d keys, want %d", len(got), len(want))
		}
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
