package large

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/observe/survey"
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
