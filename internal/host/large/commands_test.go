package large

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/survey"
	"github.com/chordkv/chord/internal/snapshot/take"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// commands are the requests that involve the whole ring. Each is measured by itself, in this order.
var commands = []struct {
	name string
	run  func(c *cluster)
}{
	{"DBSIZE", func(c *cluster) { c.wantReply("DBSIZE", fmt.Sprint(c.keys())) }},
	{"INFO", func(c *cluster) { c.wantReply("INFO keyspace", fmt.Sprintf("db0:keys=%d,", c.keys())) }},
	{"KEYS", func(c *cluster) { c.wantReply("KEYS key:[7]", "key:7") }},
	{"WAIT", func(c *cluster) {
		r := c.redis(1)
		defer r.Close()
		r.do("SET key:7 value")
		if got := r.do("WAIT 2 1000"); got == "0" {
			c.t.Errorf("WAIT: got %s replicas", got)
		}
	}},
	{"WAIT for many keys", func(c *cluster) {
		r := c.redis(1)
		defer r.Close()
		command := "MSET"
		for i := range min(c.keys(), 200) {
			command += fmt.Sprintf(" key:%d value", i)
		}
		r.do(command)
		if got := r.do("WAIT 2 5000"); got != "2" {
			c.t.Errorf("WAIT: got %s replicas, want 2", got)
		}
	}},
	{"ring", func(c *cluster) {
		client := c.client()
		defer client.Close()
		members, err := client.Ring(c.t.Context(), nil)
		if want := len(c.servers) * c.servers[0].cfg.VNodes; err != nil || len(members) != want {
			c.t.Errorf("ring: got %d virtual nodes, %v, want %d", len(members), err, want)
		}
	}},
	{"survey", func(c *cluster) {
		client := c.client()
		defer client.Close()
		if _, err := survey.Discover(c.t.Context(), client, []string{c.servers[1].cfg.Listen}); err != nil {
			c.t.Errorf("survey: %v", err)
		}
	}},
	{"doctor", func(c *cluster) {
		client := c.client()
		defer client.Close()
		view, err := dash.Collect(c.t.Context(), []string{c.servers[1].cfg.Listen}, client)
		if err != nil || len(view.Processes) != len(c.servers) {
			c.t.Errorf("doctor: got %d servers, %v, want %d", len(view.Processes), err, len(c.servers))
		}
	}},
	{"snapshot", func(c *cluster) {
		client, records := c.client(), 0
		defer client.Close()
		count := func(batch []node.Record) error { records += len(batch); return nil }
		if err := take.Snapshot(c.t.Context(), client, func(take.Info) error { return nil }, count); err != nil || records < c.keys() {
			c.t.Errorf("snapshot: got %d records, %v, want at least %d", records, err, c.keys())
		}
	}},
	{"prefix watch", func(c *cluster) {
		client := c.client()
		defer client.Close()
		ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
		defer cancel()
		err := client.WatchPrefix(ctx, []byte("none/"), rpc.PrefixOptions{}, func([]byte, node.Result) error { return nil })
		if ctx.Err() == nil {
			c.t.Errorf("watch: %v", err)
		}
	}},
	{"PUBLISH", func(c *cluster) { c.wantReply("PUBLISH nobody-listens hello", "0") }},
	{"SUBSCRIBE", func(c *cluster) {
		subscriber := c.redis(2)
		defer subscriber.Close()
		subscriber.do("SUBSCRIBE news")
		c.wantReply("PUBLISH news hello", "1")
		if got, want := subscriber.reply(), "message news hello"; got != want {
			c.t.Errorf("got %q, want %q", got, want)
		}
	}},
	{"keyspace events", func(c *cluster) { // each server deletes some keys
		subscriber, writer := c.redis(2), c.redis(1)
		defer subscriber.Close()
		defer writer.Close()
		subscriber.do("SUBSCRIBE __keyevent@0__:del")
		for i := range 2 * len(c.servers) {
			writer.do(fmt.Sprintf("SET gone:%d value", i))
			writer.do(fmt.Sprintf("DEL gone:%d", i))
			if got, want := subscriber.reply(), fmt.Sprintf("message __keyevent@0__:del gone:%d", i); got != want {
				c.t.Errorf("got %q, want %q", got, want)
			}
		}
	}},
}

// A count takes fewer round trips than the ring has servers, and INFO says when it has none in time.
func TestCountOverLongLinks(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Run(t, "", func(t *testing.T) {
		const size, roundTrip = 16, 100 * time.Millisecond
		c := found(t, size, host.DefaultConfig)
		r := c.redis(1)
		defer r.Close()
		for _, s := range c.servers {
			s.host.SetDownlink(memnet.Link{Delay: roundTrip / 2})
		}
		time.Sleep(10 * time.Second)
		if got, want := r.do("INFO"), "stale_count_ms:-1"; !strings.Contains(got, want) {
			t.Errorf("the first INFO lacks %q: %s", want, got)
		}
		time.Sleep(15 * time.Second) // its connections close
		began := time.Now()
		if got, want := r.do("DBSIZE"), fmt.Sprint(c.keys()); got != want {
			t.Errorf("DBSIZE: got %s, want %s", got, want)
		}
		if trips := time.Since(began) / roundTrip; trips >= size {
			t.Errorf("DBSIZE took %d round trips among %d servers", trips, size)
		}
	})
}

// keys returns how many keys the founders have stored.
func (c *cluster) keys() int { return keysPerServer * c.servers[0].cfg.Bootstrap }

// wantReply sends a Redis command on a new connection, and checks that the reply contains a text.
func (c *cluster) wantReply(command, want string) {
	r := c.redis(1)
	defer r.Close()
	if got := r.do(command); !strings.Contains(got, want) {
		c.t.Errorf("%s: got %q, want %q", command, got, want)
	}
}
