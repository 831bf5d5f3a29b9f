package channels

import (
	"strings"
	"sync"

	"github.com/chordkv/chord/rpc/door"
)

// Kind is the kind of a subscription.
type Kind uint8

// The kinds of subscription.
const (
	Channel Kind = iota // one channel (SUBSCRIBE)
	Pattern             // all channels that match a pattern (PSUBSCRIBE)
	Shard               // one shard channel (SSUBSCRIBE)
)

// Topic is a channel, pattern or shard channel that clients can subscribe to.
type Topic struct {
	Kind Kind
	Name string
}

// Beginning returns the prefix that is common to all channels that the topic matches. For a pattern, this is the text
// before the first special character. For a channel, it is the whole name.
func (t Topic) Beginning() string {
	if end := strings.IndexAny(t.Name, `*?[\`); t.Kind == Pattern && end >= 0 {
		return t.Name[:end]
	}
	return t.Name
}

// Message is a published message.
type Message struct {
	Channel, Text []byte
	// Shard is true if the message was published with SPUBLISH. Only subscriptions made with SSUBSCRIBE receive such a
	// message.
	Shard bool
	// Audience restricts a keyspace notification to the ports that know its database by the number in Channel.
	Audience Audience
}

// Audience says which Redis ports a message is for. It is up to a [Listener] to ignore the messages for other ports.
type Audience uint8

// The audiences. The stand-alone port offers the databases 16 to 31 as 0 to 15, so it needs its own notifications.
const (
	AllPorts Audience = iota
	OrdinaryPorts
	StandalonePort
)

// News is a message as it is delivered to the subscribers of one topic.
type News struct {
	Topic Topic
	*Message

	// Notices caches the RESP2 and RESP3 encodings of the message. Each encoding is created by the first subscriber
	// that needs it.
	Notices [2]*door.Notice
}

// Listener is a subscriber. It may have two more methods, to which the rules for Hear apply too:
//   - EndOfNews() follows each burst of calls of Hear, so that the subscriber can send the messages together.
//   - Missed() reports that the subscriber may have missed messages.
type Listener interface {
	// Hear is called by the Bus to deliver a message to the subscriber. Hear must not block, and must not add or remove
	// subscriptions.
	Hear(n *News)
}

// here is what the clients of this process have subscribed to.
type here struct {
	mu     sync.RWMutex
	topics [Shard + 1]map[string]map[Listener]struct{} // by kind and name
	bytes  int
}

// overhead is what a subscription takes besides the name, roughly, and a message that waits besides its bytes.
const overhead = 200

// hold subscribes a backlog to those of the topics to which the client has not subscribed yet.
func (h *here) hold(l Listener, topics []Topic, early *backlog) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range topics {
		if _, has := h.topics[t.Kind][t.Name][l]; !has {
			h.add(early, t)
		}
	}
}

// confirm replaces the backlog by the client. It calls told for each topic, and then delivers the backlog, before any
// other message can arrive. It returns the topics to which the client was already subscribed.
func (h *here) confirm(l Listener, topics []Topic, early *backlog, told func(Topic)) (repeated []Topic) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range topics {
		if !h.add(l, t) {
			repeated = append(repeated, t)
		}
		h.drop(early, t)
		told(t)
	}
	for _, n := range early.news {
		l.Hear(n)
	}
	endNews(l)
	if early.gap {
		reportGap(l)
	}
	return repeated
}

// add reports false if the client had subscribed before. The caller holds the lock.
func (h *here) add(l Listener, t Topic) (added bool) {
	names := h.topics[t.Kind]
	if names == nil {
		names = make(map[string]map[Listener]struct{})
		h.topics[t.Kind] = names
	}
	if _, has := names[t.Name][l]; has {
		return false
	}
	if names[t.Name] == nil {
		names[t.Name] = make(map[Listener]struct{})
	}
	names[t.Name][l] = struct{}{}
	h.bytes += len(t.Name) + overhead
	return true
}

// remove reports false if the client had not subscribed. When it returns, the client hears nothing any more.
func (h *here) remove(l Listener, t Topic) (removed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	endNews(l) // a burst in progress will not find it
	return h.drop(l, t)
}

// drop is remove for a caller that holds the lock.
func (h *here) drop(l Listener, t Topic) (removed bool) {
	clients := h.topics[t.Kind][t.Name]
	if _, has := clients[l]; !has {
		return false
	}
	if delete(clients, l); len(clients) == 0 {
		delete(h.topics[t.Kind], t.Name)
	}
	h.bytes -= len(t.Name) + overhead
	return true
}

// hasCapacity reports whether there is some for so many bytes more.
func (h *here) hasCapacity(bytes int) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.bytes+bytes <= maxSubscribed
}

// burst holds the topics on which some messages have been delivered. It must be passed to endBurst.
type burst map[Topic]struct{}

// endBurst informs the subscribers of the topics that no more messages follow for now.
func (h *here) endBurst(topics burst) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for t := range topics {
		for l := range h.topics[t.Kind][t.Name] {
			endNews(l)
		}
	}
}

func endNews(l Listener) {
	if l, ok := l.(interface{ EndOfNews() }); ok {
		l.EndOfNews()
	}
}

// deliver gives a message to all who want it, and returns how many times.
func (h *here) deliver(m *Message, topics burst) (receivers int) {
	h.wanted(m, func(t Topic, by map[Listener]struct{}) {
		if len(by) == 0 {
			return
		}
		topics[t] = struct{}{}
		receivers += len(by)
		n := &News{Topic: t, Message: m}
		for l := range by {
			l.Hear(n)
		}
	})
	return receivers
}

// reportMissed informs the subscribers of all topics with one of the numbers, which may be nil.
func (h *here) reportMissed(missed *wants) {
	if missed == nil {
		return
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	for kind, names := range h.topics {
		for name, listeners := range names {
			if !missed.any(Topic{Kind(kind), name}.numbers()) {
				continue
			}
			for l := range listeners {
				reportGap(l)
			}
		}
	}
}

func reportGap(l Listener) {
	if l, ok := l.(interface{ Missed() }); ok {
		l.Missed()
	}
}

// wanted names the topics that a message is for, and who has subscribed to them.
func (h *here) wanted(m *Message, each func(t Topic, by map[Listener]struct{})) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	name := string(m.Channel)
	if m.Shard {
		each(Topic{Shard, name}, h.topics[Shard][name])
		return
	}
	each(Topic{Channel, name}, h.topics[Channel][name])
	// Redis sends notifications only if they are turned on, so a client that subscribes to "*" does not expect any.
	event := len(h.topics[Pattern]) > 0 && m.Key() != nil
	for pattern, by := range h.topics[Pattern] {
		if (!event || strings.HasPrefix(pattern, eventChannels)) && Match([]byte(pattern), m.Channel) {
			each(Topic{Pattern, pattern}, by)
		}
	}
}

// names returns the selected names of a kind, and their total size.
func (h *here) names(kind Kind, selects func(name string) bool) (names []string, size int) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for name := range h.topics[kind] {
		if selects(name) {
			names, size = append(names, name), size+len(name)
		}
	}
	return names, size
}

// clients returns how many have subscribed to a topic.
func (h *here) clients(t Topic) int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return len(h.topics[t.Kind][t.Name])
}
