package doors_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"testing"

	"github.com/redis/rueidis"
)

// TestRueidis runs the client with its default settings.
func TestRueidis(t *testing.T) {
	eachRedis(t, func(t *testing.T, at endpoint) {
		c, err := rueidis.NewClient(rueidis.ClientOption{
			InitAddress: []string{at.address},
			DialCtxFn: func(ctx context.Context, _ string, d *net.Dialer, _ *tls.Config) (net.Conn, error) {
				return d.DialContext(ctx, at.network, at.address)
			},
		})
		must(t, err)
		defer c.Close()
		ctx := t.Context()
		must(t, c.Do(ctx, c.B().Del().Key("rueidis").Build()).Error())

		var commands rueidis.Commands
		for range 16 {
			commands = append(commands, c.B().Incr().Key("rueidis").Build())
		}
		for i, r := range c.DoMulti(ctx, commands...) {
			if n, err := r.AsInt64(); n != int64(i+1) || err != nil {
				t.Errorf("incr: %d, %v; want %d", n, err, i+1)
			}
		}
		if got, err := c.Do(ctx, c.B().Get().Key("rueidis").Build()).ToString(); got != "16" || err != nil {
			t.Errorf("get: %q, %v", got, err)
		}
		if err := c.Do(ctx, c.B().Get().Key("missing").Build()).Error(); !rueidis.IsRedisNil(err) {
			t.Errorf("get of a missing key: %v", err)
		}
		script := rueidis.NewLuaScript(`return redis.call("append", KEYS[1], ARGV[1])`)
		for i := range 2 {
			if n, err := script.Exec(ctx, c, []string{"rueidis"}, []string{"0"}).AsInt64(); n != int64(3+i) || err != nil {
				t.Errorf("script: %d, %v", n, err)
			}
		}
		// A client that mistakes the server for a Redis Cluster panics here, because the keys are in different slots.
		must(t, c.Do(ctx, c.B().Mget().Key("rueidis", "missing").Build()).Error())
		kv, err := rueidis.MGet(c, ctx, []string{"rueidis", "missing"})
		must(t, err)
		if r := kv["rueidis"]; fmt.Sprint(r.String()) == "" || len(kv) != 2 {
			t.Errorf("mget: %v", kv)
		}
	})
}
