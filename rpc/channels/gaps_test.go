package channels_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/channels"
)

// The tests in this file check rule 54: "A subscriber that has missed an acknowledged message is disconnected."

// detection bounds how long a crash goes unnoticed: 11 s until the next call, 2 s until that fails, 14 s of further
// failures, and 1 s until the next check.
const detection = 28 * time.Second

// audience subscribes and publishes in all the ways that exist.
type audience struct {
	t       *testing.T
	clients []*client
}

// subscribeAll subscribes to a name as a channel, a pattern and a shard channel.
func subscribeAll(s *server, name string) audience {
	a := audience{t: s.t}
	for _, topic := range []channels.Topic{{Name: name}, {Kind: channels.Pattern, Name: name + "*"}, {Kind: channels.Shard, Name: name}} {
		a.clients = append(a.clients, s.subscribe(topic))
	}
	return a
}

func (s *server) publishAll(name, text string) {
	s.t.Helper()
	began := time.Now()
	s.bus.Publish([]*channels.Message{{Channel: []byte(name), Text: []byte(text)}, {Channel: []byte(name), Text: []byte(text), Shard: true}})
	if took := time.Since(began); took > time.Second {
		s.t.Errorf("Publish took %v", took)
	}
}

func (a audience) areDisconnected() {
	a.t.Helper()
	for _, c := range a.clients {
		if c.connected() {
			a.t.Errorf("%v is still connected", c)
		}
	}
}

func (a audience) areConnected(texts ...string) {
	a.t.Helper()
	for _, c := range a.clients {
		if !c.connected() {
			a.t.Errorf("%v was disconnected", c)
		}
		for _, text := range texts {
			if !c.got(text) {
				a.t.Errorf("%v did not get %q", c, text)
			}
		}
	}
}

func inCluster(t *testing.T, name string, size int, test func(c *cluster)) {
	t.Run(name, func(t *testing.T) { raced.Bubble(t, func(t *testing.T) { test(newCluster(t, size)) }) })
}

// The crash of the publisher's server b disconnects the subscribers of its channels on a, and no others.
func TestPublisherCrashes(t *testing.T) {
	// Each function subscribes on a, and makes b acknowledge a message that a does not get.
	for name, miss := range map[string]func(c *cluster, a, b *server) audience{
		"isolated, after an earlier message": func(c *cluster, a, b *server) audience {
			news := subscribeAll(a, "news")
			b.publishAll("news", "0")
			c.partition("b")
			return news
		},
		"isolated, after a message before the subscription": func(c *cluster, a, b *server) audience {
			b.publishAll("news", "0")
			news := subscribeAll(a, "news")
			c.partition("b")
			return news
		},
		"isolated, after a message for another topic with the same number": func(c *cluster, a, b *server) audience {
			a.subscribe(channels.Topic{Kind: channels.Pattern, Name: "news?"})
			b.publishAll("news", "0")
			news := subscribeAll(a, "news")
			c.partition("b")
			return news
		},
		"isolated before the subscription": func(c *cluster, a, _ *server) audience {
			c.partition("b")
			return subscribeAll(a, "news")
		},
		"first message, to a paused server": func(_ *cluster, a, b *server) audience {
			news := subscribeAll(a, "news")
			a.pause()
			b.publishAll("other", "0") // only this call waits in the socket buffer
			return news
		},
		"first message, over a cut link": func(c *cluster, a, _ *server) audience {
			news := subscribeAll(a, "news")
			c.cutLink("a", "b")
			return news
		},
		"subscribed again over a cut link": func(c *cluster, a, b *server) audience {
			c.cutLink("a", "b")
			time.Sleep(detection)
			b.publishAll("news", "0")
			time.Sleep(time.Second)
			return subscribeAll(a, "news")
		},
		"subscribed much later over a cut link": func(c *cluster, a, b *server) audience {
			c.cutLink("a", "b")
			time.Sleep(detection)
			b.publishAll("news", "0")
			time.Sleep(detection)
			return subscribeAll(a, "news")
		},
		"first message, late in a partition": func(c *cluster, a, _ *server) audience {
			c.partition("b", "c")
			time.Sleep(detection)
			return subscribeAll(a, "news")
		},
		"first message, to a forgotten server": func(c *cluster, a, _ *server) audience {
			news := subscribeAll(a, "news")
			c.partition("b", "c")
			time.Sleep(2 * time.Minute)
			return news
		},
	} {
		for _, restarts := range []bool{false, true} {
			inCluster(t, fmt.Sprintf("%s/restarts=%t", name, restarts), 4, func(c *cluster) {
				a, b := c.at("a"), c.at("b")
				quiet, elsewhere := subscribeAll(a, "quiet"), subscribeAll(c.at("d"), "quiet")
				news := miss(c, a, b)
				b.publishAll("news", "1")
				b.crash()
				c.heal()
				if restarts {
					c.start("b").publishAll("news", "2")
					time.Sleep(3 * time.Second)
				} else {
					time.Sleep(detection)
				}
				news.areDisconnected()
				time.Sleep(detection)
				quiet.areConnected()
				elsewhere.areConnected()
			})
		}
	}
}

// After a partition in which the servers have forgotten each other, exactly the subscribers with a gap are disconnected.
func TestLongPartition(t *testing.T) {
	for name, fault := range map[string]func(c *cluster){
		"halves":             func(c *cluster) { c.partition("b", "c") },
		"isolated publisher": func(c *cluster) { c.partition("b") },
		"paused subscriber":  func(c *cluster) { c.at("a").pause() },
	} {
		inCluster(t, name, 4, func(c *cluster) {
			news, quiet := subscribeAll(c.at("a"), "news"), subscribeAll(c.at("a"), "quiet")
			fault(c)
			time.Sleep(2 * time.Minute)
			c.at("b").publishAll("news", "1")
			time.Sleep(15 * time.Second) // longer than b keeps the message
			c.heal()
			time.Sleep(3 * time.Second)
			news.areDisconnected()
			c.at("b").publishAll("quiet", "2")
			quiet.areConnected("2")
		})
	}
}

// A server that everybody has forgotten gets no announcements, so it cannot tell what a crashed server has published.
func TestCrashDuringLongPause(t *testing.T) {
	inCluster(t, "", 3, func(c *cluster) {
		news := subscribeAll(c.at("a"), "news")
		c.at("a").pause()
		time.Sleep(2 * time.Minute)
		c.at("b").crash()
		c.start("b").publishAll("news", "1")
		c.at("b").crash()
		c.heal()
		time.Sleep(detection)
		news.areDisconnected()
	})
}

// A client that subscribes again during a long partition is disconnected again if the publisher returns as a new process.
func TestRestartDuringLongPartition(t *testing.T) {
	inCluster(t, "", 3, func(c *cluster) {
		subscribeAll(c.at("a"), "news")
		c.at("b").publishAll("news", "0")
		c.partition("b")
		time.Sleep(2 * time.Minute)
		again := subscribeAll(c.at("a"), "news")
		c.at("b").publishAll("news", "1")
		c.at("b").crash()
		c.start("b")
		c.heal()
		time.Sleep(3 * time.Second)
		again.areDisconnected()
	})
}

// A request of the crashed process can arrive after those of the restarted one, for example at a server that was paused.
func TestRequestFromBeforeRestart(t *testing.T) {
	inCluster(t, "", 2, func(c *cluster) {
		quiet, crashed := subscribeAll(c.at("a"), "quiet"), c.at("b")
		time.Sleep(time.Second)
		crashed.crash()
		c.start("b").publishAll("news", "1")
		if _, err := c.at("a").bus.Relay(c.t.Context(), crashed.sent); err == nil {
			t.Error("the request was served")
		}
		time.Sleep(detection)
		quiet.areConnected()
	})
}

// A gap also counts while SUBSCRIBE still waits for a slow server, because messages are already collected then.
func TestGapBeforeConfirmation(t *testing.T) {
	inCluster(t, "", 3, func(c *cluster) {
		c.at("b").publishAll("news", "0")
		time.Sleep(100 * time.Millisecond) // until no call to c is in flight, for which Close would wait
		c.at("c").pause()
		c.tasks.Go(func() {
			time.Sleep(100 * time.Millisecond)
			c.at("b").crash()
			c.start("b").bus.Publish(nil)
		})
		audience{c.t, []*client{c.at("a").subscribe(channels.Topic{Name: "news"})}}.areDisconnected()
	})
}

// A server that did not know of a subscription reports what it has published meanwhile.
func TestUnknownSubscription(t *testing.T) {
	inCluster(t, "unreachable during SUBSCRIBE", 3, func(c *cluster) {
		subscribeAll(c.at("a"), "other")
		c.at("b").publishAll("other", "") // otherwise b would first ask a, and keep the message for it meanwhile
		c.cutLink("a", "b")
		news, quiet := subscribeAll(c.at("a"), "news"), subscribeAll(c.at("a"), "quiet")
		c.at("b").publishAll("news", "1")
		c.heal()
		time.Sleep(3 * time.Second)
		news.areDisconnected()
		quiet.areConnected()
	})
	inCluster(t, "just started", 3, func(c *cluster) {
		news, quiet := subscribeAll(c.at("a"), "news"), subscribeAll(c.at("a"), "quiet")
		c.partition("d")
		c.start("d").publishAll("news", "1")
		c.heal()
		time.Sleep(3 * time.Second)
		news.areDisconnected()
		quiet.areConnected()
	})
	inCluster(t, "healthy", 3, func(c *cluster) {
		c.at("b").publishAll("news", "0")
		news, late := subscribeAll(c.at("a"), "news"), subscribeAll(c.start("d"), "news")
		c.start("e").publishAll("news", "1")
		time.Sleep(detection)
		news.areConnected("1")
		late.areConnected("1")
	})
}

// Keyspace notifications are covered too, even those that were never created because no subscriber was known.
func TestMissedNotifications(t *testing.T) {
	deleted := channels.Topic{Name: "__keyevent@0__:del"}
	inCluster(t, "crash", 3, func(c *cluster) {
		events := audience{c.t, []*client{c.at("a").subscribe(deleted)}}
		c.cutLink("a", "b")
		c.at("b").bus.Gone([]byte("k"), false)
		time.Sleep(time.Second)
		c.at("b").crash()
		time.Sleep(detection)
		events.areDisconnected()
	})
	inCluster(t, "unknown subscription", 3, func(c *cluster) {
		subscribeAll(c.at("a"), "other")
		c.cutLink("a", "b")
		events := audience{c.t, []*client{c.at("a").subscribe(deleted)}}
		c.heal()
		time.Sleep(3 * time.Second)
		events.areDisconnected()
	})
	inCluster(t, "forgotten subscription", 4, func(c *cluster) {
		events := audience{c.t, []*client{c.at("a").subscribe(deleted)}}
		c.partition("b", "c")
		time.Sleep(2 * time.Minute)
		c.heal()
		time.Sleep(3 * time.Second)
		events.areDisconnected()
	})
	inCluster(t, "restart", 3, func(c *cluster) {
		events := audience{c.t, []*client{c.at("a").subscribe(deleted)}}
		c.at("b").bus.Gone([]byte("k"), false)
		c.at("b").stop()
		c.start("b")
		time.Sleep(detection)
		events.areConnected("k")
	})
}

// A graceful stop disconnects only the subscribers that have missed a message.
func TestGracefulStop(t *testing.T) {
	inCluster(t, "healthy", 3, func(c *cluster) {
		news := subscribeAll(c.at("a"), "news")
		c.at("b").publishAll("news", "1")
		c.at("b").stop()
		moved := subscribeAll(c.at("c"), "news")
		time.Sleep(2 * time.Minute)
		c.start("b").publishAll("news", "2")
		time.Sleep(detection)
		news.areConnected("1", "2")
		moved.areConnected("2")
	})
	inCluster(t, "queued messages", 3, func(c *cluster) {
		news := subscribeAll(c.at("a"), "news")
		c.at("a").pause()
		c.at("b").publishAll("news", "1")
		c.at("b").publishAll("news", "2")
		c.heal()
		c.at("b").stop()
		time.Sleep(detection)
		news.areConnected("1", "2")
	})
	inCluster(t, "undelivered messages", 3, func(c *cluster) {
		news, elsewhere := subscribeAll(c.at("a"), "news"), subscribeAll(c.at("c"), "news")
		c.cutLink("a", "b")
		c.at("b").publishAll("news", "1")
		c.at("b").stop()
		time.Sleep(detection)
		news.areDisconnected()
		elsewhere.areConnected("1")
	})
}

// Release 633a7a39 does not announce its stop, which therefore must not count as a crash.
func TestUpgradeDisconnectsNobody(t *testing.T) {
	inCluster(t, "", 3, func(c *cluster) {
		c.legacy = "b"
		news, onOld := subscribeAll(c.at("a"), "news"), subscribeAll(c.at("b"), "news")
		c.at("b").publishAll("news", "1")
		c.at("c").publishAll("news", "2")
		onOld.areConnected("1", "2")
		c.at("b").crash()
		time.Sleep(detection)
		c.locked(func() { c.legacy = "" })
		c.start("b").publishAll("news", "3")
		time.Sleep(detection)
		news.areConnected("1", "2", "3")
	})
}

// Witnesses cost calls only for a channel's first message, and they share the round trip of that message.
func TestCostOfWitnesses(t *testing.T) {
	inCluster(t, "", 8, func(c *cluster) {
		costs := func(channel string, wantCalls int, wantTime time.Duration) {
			c.t.Helper()
			time.Sleep(10 * time.Millisecond)
			c.locked(func() { c.calls = 0 })
			began := time.Now()
			c.at("b").publishAll(channel, "")
			c.locked(func() {
				if took := time.Since(began); c.calls != wantCalls || took != wantTime {
					c.t.Errorf("%s: got %d calls in %v, want %d in %v", channel, c.calls, took, wantCalls, wantTime)
				}
			})
		}
		subscribeAll(c.at("h"), "news")
		c.at("b").publishAll("other", "") // a server's first message also finds the others
		costs("news", 1+3, 2*time.Millisecond)
		costs("news", 1, 2*time.Millisecond)
		time.Sleep(100 * time.Millisecond)
		costs("unwanted", 3, 2*time.Millisecond)
		costs("unwanted", 0, 0)
		c.at("h").pause()
		c.at("b").publishAll("news", "")
		time.Sleep(1500 * time.Millisecond) // the call to h has failed, and its repetition is in flight
		c.at("c").pause()                   // one of the three witnesses
		costs("first", 3, 2*time.Millisecond)
		costs("first", 0, 0)
	})
}
