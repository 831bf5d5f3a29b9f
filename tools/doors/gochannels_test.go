package doors_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// hear returns the next message that a subscriber receives.
func hear(t *testing.T, from *redis.PubSub) string {
	t.Helper()
	got, err := from.ReceiveTimeout(t.Context(), 20*time.Second)
	if err != nil { // the connection broke, and the next call reconnects
		got, err = from.ReceiveTimeout(t.Context(), 20*time.Second)
	}
	if err != nil {
		t.Fatal(err)
	}
	if m, ok := got.(*redis.Message); ok {
		return fmt.Sprint(m.Pattern, " ", m.Channel, " ", m.Payload)
	}
	return fmt.Sprint(got)
}

func TestGoRedisChannels(t *testing.T) {
	eachRedis(t, func(t *testing.T, at endpoint) {
		for _, protocol := range []int{2, 3} {
			t.Run(fmt.Sprint("RESP", protocol), func(t *testing.T) {
				c, ctx := redis.NewClient(&redis.Options{Network: at.network, Addr: at.address, Protocol: protocol}), t.Context()
				defer c.Close()
				s := c.Subscribe(ctx, "news")
				defer s.Close()
				got := []string{hear(t, s)}
				must(t, s.PSubscribe(ctx, "n*"))
				got = append(got, hear(t, s))
				for i := range 3 {
					if n, err := c.Publish(ctx, "news", i).Result(); n != 2 || err != nil {
						t.Errorf("%d subscribers received the message, %v", n, err)
					}
					got = append(got, hear(t, s), hear(t, s))
				}
				want := "[subscribe: news psubscribe: n*  news 0 n* news 0  news 1 n* news 1  news 2 n* news 2]"
				if fmt.Sprint(got) != want {
					t.Errorf("got %v, want %v", got, want)
				}
				must(t, s.Ping(ctx))
				if got := hear(t, s); !strings.HasPrefix(got, "Pong") {
					t.Errorf("got %s, want a pong", got)
				}
			})
		}
	})
}

// Subscriptions survive the failure of the publisher's server. A subscriber whose own server fails continues on
// another.
func TestChannelsOutliveProcesses(t *testing.T) {
	ring := startRing(t)
	ctx := t.Context()
	client := func(at ...int) *redis.Client { // connects to the first of these servers that is up
		c := redis.NewClient(&redis.Options{Dialer: func(context.Context, string, string) (conn net.Conn, err error) {
			for _, i := range at {
				if conn, err = net.Dial("tcp", ring[i].Resp); err == nil {
					break
				}
			}
			return conn, err
		}})
		t.Cleanup(func() { c.Close() })
		return c
	}
	stays, moves := client(0).Subscribe(ctx, "news"), client(1, 0).Subscribe(ctx, "news")
	hear(t, stays)
	hear(t, moves)
	publish := func(at int, text string, want int64) {
		t.Helper()
		if n, err := client(at).Publish(ctx, "news", text).Result(); n != want || err != nil {
			t.Errorf("%s: %d subscribers received the message, want %d, %v", text, n, want, err)
		}
	}
	publish(2, "a", 2)
	ring[1].Kill()
	publish(2, "b", 1)
	if got := hear(t, stays) + hear(t, stays); got != " news a news b" {
		t.Errorf("got %q", got)
	}
	if got := hear(t, moves) + hear(t, moves); got != " news asubscribe: news" {
		t.Errorf("got %q", got)
	}
	publish(2, "c", 2)
	ring[2].Kill()
	publish(0, "d", 2)
	if got := hear(t, moves) + hear(t, moves); got != " news c news d" {
		t.Errorf("got %q", got)
	}
}

// A session store subscribes to keyspace notifications as Spring Session does, and is notified when keys are deleted or
// expire.
func TestGoRedisEvents(t *testing.T) {
	eachRedis(t, func(t *testing.T, at endpoint) {
		c, ctx := redis.NewClient(&redis.Options{Network: at.network, Addr: at.address, DB: 9}), t.Context()
		defer c.Close()
		const setting = "notify-keyspace-events"
		told, err := c.ConfigGet(ctx, setting).Result()
		must(t, err)
		events := told[setting]
		for _, event := range "KEgx" {
			if !strings.ContainsRune(events, event) {
				events += string(event)
			}
		}
		must(t, c.ConfigSet(ctx, setting, events).Err())
		must(t, c.ConfigSet(ctx, setting, "KEgx").Err())
		s := c.PSubscribe(ctx, "__keyevent@9__:del", "__keyevent@9__:expired", "__keyspace@9__:gone")
		defer s.Close()
		hear(t, s)
		hear(t, s)
		hear(t, s)
		must(t, c.Set(ctx, "short", "v", time.Millisecond).Err())
		got := []string{hear(t, s)}
		must(t, c.HSet(ctx, "gone", "user", "ann").Err())
		must(t, c.HDel(ctx, "gone", "user").Err())
		for len(got) < 3 || !strings.HasSuffix(got[len(got)-1], "gone") {
			if m := hear(t, s); !strings.Contains(m, "hset") && !strings.Contains(m, "hdel") { // Redis sends more kinds of events
				got = append(got, m)
			}
		}
		want := "[__keyevent@9__:expired __keyevent@9__:expired short __keyspace@9__:gone __keyspace@9__:gone del __keyevent@9__:del __keyevent@9__:del gone]"
		if fmt.Sprint(got) != want {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
