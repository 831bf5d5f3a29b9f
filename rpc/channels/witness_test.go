package channels_test

import (
	"fmt"
	"testing"
	"time"
)

// manyChannels exceeds the number of channels that a server announces one by one.
const manyChannels = 40

// publishMany publishes on new channels that have no subscribers.
func (s *server) publishMany(prefix string, count int) {
	for i := range count {
		s.publishAll(fmt.Sprint(prefix, i), "")
	}
}

// Rule 54 holds if the publisher's server has never met the subscriber's server.
func TestPublisherDoesNotKnowSubscriber(t *testing.T) {
	// Each function partitions the ring, and returns a subscriber's server and a publisher's server on different sides.
	for name, part := range map[string]func(c *cluster) (from, to *server){
		"publisher joins at once": func(c *cluster) (_, _ *server) {
			subscribeAll(c.at("a"), "other")
			c.partition("a")
			return c.start("d"), c.at("a")
		},
		"publisher joins when the calls have failed": func(c *cluster) (_, _ *server) {
			subscribeAll(c.at("a"), "other")
			c.partition("a")
			time.Sleep(20 * time.Second)
			return c.start("d"), c.at("a")
		},
		"publisher joins much later": func(c *cluster) (_, _ *server) {
			subscribeAll(c.at("a"), "other")
			c.partition("a")
			time.Sleep(2 * time.Minute)
			return c.start("d"), c.at("a")
		},
		"publisher restarts": func(c *cluster) (_, _ *server) {
			subscribeAll(c.at("a"), "other")
			c.at("b").stop()
			c.partition("a")
			return c.start("b"), c.at("a")
		},
		"subscriber joins": func(c *cluster) (_, _ *server) {
			c.at("b").publishAll("other", "")
			c.partition("a", "d")
			return c.at("b"), c.start("d")
		},
		"subscriber restarts": func(c *cluster) (_, _ *server) {
			c.at("b").publishAll("other", "")
			c.at("a").stop()
			c.partition("a")
			return c.at("b"), c.start("a")
		},
		"idle ring": func(c *cluster) (_, _ *server) {
			c.partition("a")
			return c.at("b"), c.at("a")
		},
	} {
		for _, channels := range []int{0, manyChannels} {
			for how, end := range map[string]func(*server){"stop": (*server).stop, "crash": (*server).crash} {
				for _, delay := range []time.Duration{0, 20 * time.Second} {
					inCluster(t, fmt.Sprintf("%s/channels=%d/%s/heal after %v", name, channels, how, delay), 3, func(c *cluster) {
						from, to := part(c)
						news := subscribeAll(to, "news")
						from.publishMany("reply", channels)
						from.publishAll("news", "1")
						end(from)
						time.Sleep(delay)
						c.heal()
						time.Sleep(11*time.Second + detection) // the servers first have to find each other
						news.areDisconnected()
					})
				}
			}
		}
	}
}

// The publisher's server finds a witness even if a partition hides the three that it asks first.
func TestFirstWitnessesAreCutOff(t *testing.T) {
	inCluster(t, "", 6, func(c *cluster) {
		news := subscribeAll(c.at("f"), "news")
		c.at("b").publishAll("other", "")
		c.partition("a", "b")
		c.at("b").publishAll("news", "1")
		c.at("b").crash()
		c.heal()
		time.Sleep(detection)
		news.areDisconnected()
	})
}

// The cost of witnesses ends, even if a server never returns.
func TestCostOfWitnessesEnds(t *testing.T) {
	inCluster(t, "", 5, func(c *cluster) {
		c.at("b").publishAll("news", "")
		c.at("e").crash()
		addrs := []string{"a", "b", "c", "d"}
		for i := range 4 * manyChannels { // the servers must forget e although they keep announcing to each other
			c.at(addrs[i%4]).publishAll(fmt.Sprint("early", i), "")
			time.Sleep(time.Second)
		}
		began := time.Now()
		for _, addr := range addrs {
			c.at(addr).publishMany("late", 50)
		}
		if took := time.Since(began); took > 0 {
			c.t.Errorf("messages without subscribers waited %v for other servers", took)
		}
	})
}

// A new witness does not take an announcement's dead target for a server that has just crashed.
func TestWitnessDoesNotMeetDeadTarget(t *testing.T) {
	inCluster(t, "", 3, func(c *cluster) {
		c.at("b").publishAll("other", "")
		c.at("c").crash()
		time.Sleep(detection)
		subscribeAll(c.start("d"), "other")
		c.at("b").publishAll("news", "")
		quiet := subscribeAll(c.at("d"), "quiet")
		time.Sleep(detection)
		quiet.areConnected()
	})
}

// The crash of a witness disconnects nobody, because a witness has no messages.
func TestWitnessCrashes(t *testing.T) {
	inCluster(t, "", 4, func(c *cluster) {
		b := c.at("b")
		b.publishAll("other", "")
		c.at("d").crash()
		time.Sleep(2 * time.Minute)
		b.publishAll("news", "0")
		news := subscribeAll(c.at("a"), "news")
		b.publishAll("news", "1")
		c.at("c").crash()
		time.Sleep(detection)
		news.areConnected("1")
	})
}

// A server that has announced all topics still disconnects only the subscribers of its own topics.
func TestManyChannelsDisconnectNobodyElse(t *testing.T) {
	for name, event := range map[string]func(c *cluster){
		"crash": func(c *cluster) { c.at("b").crash() },
		"crash during a short partition": func(c *cluster) {
			c.partition("a")
			time.Sleep(14 * time.Second) // until the calls to a have failed
			c.at("b").publishAll("other", "")
			c.at("b").crash()
			c.start("b")
			c.heal()
		},
		"long partition": func(c *cluster) {
			c.partition("b", "c")
			time.Sleep(2 * time.Minute)
			c.at("b").publishAll("other", "")
			c.heal()
		},
		"rolling restart": func(c *cluster) {
			for _, addr := range []string{"b", "c", "d"} {
				c.at(addr).stop()
				c.start(addr).publishMany("reply", manyChannels)
				c.at("b").publishMany("reply", manyChannels)
			}
		},
	} {
		inCluster(t, name, 4, func(c *cluster) {
			quiet := subscribeAll(c.at("a"), "quiet")
			c.at("b").publishMany("reply", manyChannels)
			event(c)
			time.Sleep(11*time.Second + detection)
			quiet.areConnected()
		})
	}
}
