package channels_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/channels"
)

var deletions = channels.Topic{Name: "__keyevent@0__:del"}

// No use of pub/sub costs more than a few calls for each server, and the calls end with the last client.
func TestCostInLargeRing(t *testing.T) {
	const size = 16
	everywhere := func(c *cluster, do func(*server)) {
		for _, s := range c.servers {
			do(s)
		}
	}
	for name, test := range map[string]struct {
		age  time.Duration // of the ring
		most int
		use  func(c *cluster)
	}{
		"publish on a new server": {0, size + 3, func(c *cluster) { c.at("b").publishAll("news", "") }},
		"publish":                 {2 * time.Minute, 6, func(c *cluster) { c.at("b").publishAll("news", "") }},
		"publish everywhere": {2 * time.Minute, 6 * size, func(c *cluster) {
			everywhere(c, func(s *server) { s.publishAll("news", "") })
		}},
		"subscribe": {0, size, func(c *cluster) { c.at("b").subscribe(channels.Topic{Name: "news"}) }},
		"notify everywhere": {0, 10 * size, func(c *cluster) {
			events := audience{c.t, []*client{c.at("m").subscribe(deletions)}}
			everywhere(c, func(s *server) { s.bus.Gone([]byte(s.addr), false) })
			time.Sleep(time.Second)
			everywhere(c, func(s *server) { events.areConnected(s.addr) })
		}},
	} {
		inCluster(t, name, size, func(c *cluster) {
			time.Sleep(time.Second + test.age)
			if calls := c.cost(func() { test.use(c) }); calls > test.most {
				c.t.Errorf("got %d calls among %d servers, want at most %d", calls, size, test.most)
			}
			c.unsubscribeAll()
			c.isSilent()
		})
	}
}

// A subscriber keeps only its own server calling.
func TestCostOfIdleSubscriber(t *testing.T) {
	inCluster(t, "", 12, func(c *cluster) {
		c.at("a").subscribe(deletions)
		if calls := c.cost(func() { time.Sleep(100 * time.Second) }); calls > 10*11 {
			c.t.Errorf("got %d calls in 100 s, want one to each server every 10 s", calls)
		}
	})
}

// A server that is far from the subscriber's server learns of it when it starts, and not from the next regular call.
func TestLateServerNotifies(t *testing.T) {
	for _, addr := range []string{"p10", "p10+"} { // a restart, and a new server
		raced.Bubble(t, func(t *testing.T) {
			w := newWorld(t, 20)
			e := listen(t, w.buses["p00"], deletions.Kind, deletions.Name)
			time.Sleep(2 * time.Second)
			w.buses[addr].Close()
			late := w.join(t, addr)
			if time.Sleep(10 * time.Millisecond); !late.Heeded() {
				t.Errorf("%s does not know of the subscriber", addr)
			}
			late.Gone([]byte("k"), false)
			time.Sleep(100 * time.Millisecond)
			hears(t, e, "k")
		})
	}
}

// Rule 54 holds for servers that have been silent for long, and their silence disconnects nobody.
func TestFaultsAfterSilence(t *testing.T) {
	silent := func(name string, test func(c *cluster, b *server)) {
		inCluster(t, name, 6, func(c *cluster) {
			time.Sleep(2 * time.Minute)
			c.at("b").publishAll("news", "0")
			time.Sleep(5 * time.Minute)
			test(c, c.at("b"))
		})
	}
	for _, replaced := range []bool{false, true} {
		silent(fmt.Sprint("isolated before the first subscription/witnesses replaced=", replaced), func(c *cluster, b *server) {
			for _, addr := range []string{"a", "c", "d"} {
				if replaced {
					c.at(addr).crash()
					c.start(addr)
					time.Sleep(5 * time.Minute)
				}
			}
			c.partition("b")
			time.Sleep(10 * time.Second)
			news := subscribeAll(c.at("f"), "news")
			b.publishAll("news", "1")
			b.crash()
			time.Sleep(detection)
			news.areDisconnected()
		})
	}
	silent("first subscribed over a cut link", func(c *cluster, b *server) {
		c.cutLink("b", "f")
		subscribeAll(c.at("f"), "news")
		time.Sleep(2 * detection)
		news := subscribeAll(c.at("f"), "news")
		b.publishAll("news", "1")
		b.crash()
		time.Sleep(detection)
		news.areDisconnected()
	})
	for name, past := range map[string]func(c *cluster, b *server){
		"crashed long ago":   func(_ *cluster, b *server) { b.crash() },
		"restarted long ago": func(c *cluster, b *server) { b.crash(); c.start("b") },
		"restarted unnoticed": func(c *cluster, b *server) {
			b.crash()
			c.locked(func() { c.cut = func(from, to string) bool { return from == "b" && to != "e" } }) // e is no witness
			c.start("b")
			time.Sleep(5 * time.Millisecond)
			c.heal()
		},
	} {
		silent(name, func(c *cluster, b *server) {
			past(c, b)
			time.Sleep(2 * time.Minute)
			news := subscribeAll(c.at("f"), "news")
			c.at("e").publishAll("news", "1")
			time.Sleep(detection)
			news.areConnected("1")
		})
	}
}
