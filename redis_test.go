package chord_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/rpc/access"
)

func redisOf(t *testing.T, c *chord.Client) *redis.Client {
	// DialRedis ignores the address, but go-redis would look up its default host, which is not possible in a bubble.
	rdb := redis.NewClient(&redis.Options{Addr: "127.0.0.1:0", Dialer: c.DialRedis, DialTimeout: testTimeout, ReadTimeout: testTimeout})
	t.Cleanup(func() { rdb.Close() })
	return rdb
}

func TestDialRedis(t *testing.T) { memnet.Bubble(t, testDialRedis) }

func testDialRedis(t *testing.T) {
	ctx, rings := t.Context(), chord.Test(t, 3)
	remote, err := chord.Dial(rings[0].Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer remote.Close()
	outside, inside := redisOf(t, remote), redisOf(t, rings[1].Client)

	large := strings.Repeat("x", 900<<10)
	if err := outside.Set(ctx, "large", large, 0).Err(); err != nil {
		t.Fatal(err)
	}
	if got, err := rings[2].Get(ctx, "large"); string(got) != large {
		t.Errorf("the Go client read %d bytes, %v", len(got), err)
	}
	replies, err := outside.Pipelined(ctx, func(p redis.Pipeliner) error { // it writes everything before it reads
		for range 5 {
			p.Get(ctx, "large")
			p.Set(ctx, "copy", large, 0)
		}
		return nil
	})
	if err != nil || replies[8].(*redis.StringCmd).Val() != large {
		t.Fatalf("a pipeline of large values: %v", err)
	}

	news := inside.Subscribe(ctx, "news")
	defer news.Close()
	if _, err := news.Receive(ctx); err != nil {
		t.Fatal(err)
	}
	if err := outside.Publish(ctx, "news", "hello").Err(); err != nil {
		t.Fatal(err)
	}
	if m, err := news.ReceiveTimeout(ctx, testTimeout); err != nil || m.(*redis.Message).Payload != "hello" {
		t.Errorf("the subscriber at another server got %v, %v", m, err)
	}

	if err := rings[0].Close(); err != nil { // the only server that the remote client was given
		t.Fatal(err)
	}
	popped := make(chan *redis.StringSliceCmd, 1)
	go func() { popped <- outside.BLPop(ctx, testTimeout, "jobs") }()
	if err := inside.RPush(ctx, "jobs", "first").Err(); err != nil {
		t.Fatal(err)
	}
	if got, err := (<-popped).Result(); err != nil || got[1] != "first" {
		t.Errorf("BLPOP after the server had stopped: %v, %v", got, err)
	}

	if err := remote.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := remote.DialRedis(ctx, "", ""); !errors.Is(err, chord.ErrClosed) {
		t.Errorf("dial with a closed client: %v", err)
	}
}

func TestDialRedisHasTheClientsPermissions(t *testing.T) {
	memnet.Bubble(t, testDialRedisHasTheClientsPermissions)
}

func testDialRedisHasTheClientsPermissions(t *testing.T) {
	ctx, secret, file := t.Context(), access.NewSecret(), filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(secret.Hex()), 0o600); err != nil {
		t.Fatal(err)
	}
	server := start(t, chord.Config{SecretFile: file})
	grant := access.Grant{Role: access.Client, Name: "web", Read: []string{"app/"}, Write: []string{"app/"}}
	token, err := access.NewKeys([]access.Secret{secret}).NewToken(grant, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	web, err := chord.DialAs(token.Text(), server.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer web.Close()
	if err := redisOf(t, server.Client).HSet(ctx, "other", "field", "value").Err(); err != nil {
		t.Errorf("the embedded server's own client: %v", err)
	}
	rdb := redisOf(t, web)
	if err := rdb.HSet(ctx, "app/user", "field", "value").Err(); err != nil {
		t.Errorf("a key of the token: %v", err)
	}
	if err := rdb.HGet(ctx, "other", "field").Err(); err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
		t.Errorf("another key: %v", err)
	}
	replies, _ := rdb.Pipelined(ctx, func(p redis.Pipeliner) error {
		p.Do(ctx, "RESET")
		p.HGet(ctx, "app/user", "field")
		p.HGet(ctx, "other", "field")
		return nil
	})
	if own, other := replies[1].Err(), replies[2].Err(); own != nil || !redis.HasErrorPrefix(other, "NOPERM") {
		t.Errorf("after RESET: a key of the token: %v; another key: %v", own, other)
	}
	conn := rdb.Conn()
	defer conn.Close()
	for _, before := range []string{"ping", "reset"} {
		if err := conn.Do(ctx, before).Err(); err != nil {
			t.Fatal(err)
		}
		if list, err := conn.ClientList(ctx).Result(); err != nil || !strings.Contains(list, " user=web ") {
			t.Errorf("CLIENT LIST after %s: %q, %v", before, list, err)
		}
	}

	plain, err := chord.Dial(server.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	if _, err := plain.DialRedis(context.Background(), "", ""); !errors.Is(err, chord.ErrLogin) {
		t.Errorf("without a token: %v", err)
	}
}
