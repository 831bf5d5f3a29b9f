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
func (c *session) publish(channel, message string) {
	c.mu.Lock()
	defer c.mu.Unlock()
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
