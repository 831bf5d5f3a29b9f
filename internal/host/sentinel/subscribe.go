package sentinel

import (
	"slices"

	"github.com/chordkv/chord/internal/redis"
)

// maxSubscriptions limits the memory of a connection that need not log in. Redis Sentinel has about 50 channels.
const maxSubscriptions = 128

func (c *session) subscribe(names []string)    { c.add(&c.channels, "subscribe", names) }
func (c *session) psubscribe(names []string)   { c.add(&c.patterns, "psubscribe", names) }
func (c *session) unsubscribe(names []string)  { c.remove(&c.channels, "unsubscribe", names) }
func (c *session) punsubscribe(names []string) { c.remove(&c.patterns, "punsubscribe", names) }

func (c *session) subscriptions() int { return len(c.channels) + len(c.patterns) }

// subscribedInRESP2 reports whether the client takes every reply for a message.
func (c *session) subscribedInRESP2() bool { return !c.RESP3 && c.subscriptions() > 0 }

func (c *session) add(list *[]string, verb string, names []string) {
	if c.subscriptions()+len(names) > maxSubscriptions {
		c.Fail(redis.Error("ERR too many subscriptions on one Sentinel connection"))
		return
	}
	for _, name := range names {
		if !slices.Contains(*list, name) {
			*list = append(*list, name)
		}
		c.confirm(verb, name)
	}
}

// remove ends the named subscriptions of a list, or all of them if there are no names.
func (c *session) remove(list *[]string, verb string, names []string) {
	if len(names) == 0 {
		names = slices.Clone(*list)
	}
	if len(names) == 0 {
		c.Push(3)
		c.Text(verb)
		c.Null()
		c.Integer(int64(c.subscriptions()))
	}
	for _, name := range names {
		*list = slices.DeleteFunc(*list, func(other string) bool { return other == name })
		c.confirm(verb, name)
	}
}

func (c *session) confirm(verb, name string) {
	c.Push(3)
	c.texts(verb, name)
	c.Integer(int64(c.subscriptions()))
}

// publish sends an event to the client if it has subscribed to the channel. It does not wait for the client.
func (c *session) publish(name Name, channel, message string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.wants(name, channel) {
		return
	}
	if slices.Contains(c.channels, channel) {
		c.Push(3)
		c.texts("message", channel, message)
	}
	for _, pattern := range c.patterns {
		if redis.Match([]byte(pattern), []byte(channel)) {
			c.Push(4)
			c.texts("pmessage", pattern, channel, message)
		}
	}
	c.flush()
}

// wants reports whether an event about a master name concerns the client. The caller holds mu.
//
// One server's failure or return causes an event for each of at least 17 names. When rueidis reads from replicas, it
// lists them from its event handler, on the subscribed connection, and deadlocks if more than 16 further events precede
// the reply. A connection that has listed replicas is therefore spared the events of other names. It still gets every
// change of a master, which no client may miss.
func (c *session) wants(name Name, channel string) bool {
	return len(c.listed) == 0 || channel == switchMaster || slices.Contains(c.listed, name)
}
