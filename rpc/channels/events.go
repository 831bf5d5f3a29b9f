package channels

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/rpc/door"
)

// Keyspace notifications use Redis's channel names: __keyevent@0__:del and __keyevent@0__:expired carry the key, and
// __keyspace@0__:KEY carries the event. 0 is the database.
const (
	eventChannels = "__key"
	byEvent       = "__keyevent@"
	byKey         = "__keyspace@"
	behindNumber  = "__:"
)

// events are those that wait to be published.
type events struct {
	messages []*Message
	bytes    int
	missed   *wants // the numbers of those that were dropped; may be nil
	telling  bool   // a task publishes them
}

// notifications returns the messages for a change, which refer to its key. Chord's internal keys have none.
func notifications(c feed.Change, classes feed.Classes) (messages []*Message) {
	db := door.DatabaseOf(c.Key)
	ofKey, ofEvent := classes.Channels(c.Event)
	if db < 0 || !ofKey && !ofEvent {
		return nil
	}
	name, event := c.Key[len(door.DatabasePrefix(db)):], c.Event.Name()
	add := func(to Audience, shownDB int) {
		number := strconv.Itoa(shownDB) + behindNumber
		if ofKey {
			messages = append(messages, &Message{Channel: append([]byte(byKey+number), name...), Text: []byte(event), Audience: to})
		}
		if ofEvent {
			messages = append(messages, &Message{Channel: []byte(byEvent + number + event), Text: name, Audience: to})
		}
	}
	add(OrdinaryPorts, db)
	if door.SingleShard(db) {
		add(StandalonePort, db-door.Databases)
	}
	return messages
}

// Heeded reports whether any client in the ring has subscribed to keyspace notifications. The call is cheap, because it
// performs only one atomic load.
func (b *Bus) Heeded() bool { return b.heeded.Load() }

// heed finds out what Heeded reports. The caller holds the lock, and has changed what somebody wants to hear.
func (b *Bus) heed() {
	heeded := b.wants.has(eventsNumber)
	for _, p := range b.peers {
		heeded = heeded || p.wantsAny([]uint32{eventsNumber})
	}
	b.heeded.Store(heeded)
}

// Gone publishes a keyspace notification for a key that was deleted or has expired. Gone does not block, and publishes
// nothing for the keys that Chord uses internally. If more than 64 MiB of notifications are already queued, the new
// notification is dropped; see [Listener].
func (b *Bus) Gone(key []byte, expired bool) {
	change := feed.Change{Key: bytes.Clone(key), Event: feed.Del}
	if expired {
		change.Event = feed.Expired
	}
	messages := notifications(change, 0)
	if len(messages) == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.life.Err() != nil {
		return
	}
	if b.events.bytes > maxLate {
		for _, m := range messages {
			b.events.missed = b.events.missed.with(numbersOf(m)...)
		}
		return
	}
	b.events.messages = append(b.events.messages, messages...)
	b.events.bytes += len(messages) * (len(key) + overhead)
	if !b.events.telling {
		b.events.telling = true
		b.tasks.Go(b.tellEvents)
	}
}

// tellEvents publishes the events that wait, in their order.
func (b *Bus) tellEvents() {
	for {
		b.mu.Lock()
		messages, missed := b.events.messages, b.events.missed
		b.events = events{telling: len(messages) > 0}
		b.news.Broadcast() // for leave
		b.mu.Unlock()
		if len(messages) == 0 {
			return
		}
		for some := range slices.Chunk(messages, maxPosts) { // the lock is not held for long
			b.publish(some, false)
		}
		if missed != nil {
			b.reportMissed(missed)
		}
	}
}

// reportMissed informs the subscribers on all servers that messages with some numbers were never published.
func (b *Bus) reportMissed(missed *wants) {
	b.here.reportMissed(missed)
	numbers := missed.list()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.published = b.published.with(numbers...)
	for _, p := range b.peers {
		p.miss(numbers)
		b.call(p)
	}
}

// Key returns the key that a keyspace notification refers to. The key is in its stored form, which includes the prefix
// of its Redis database (see [door.DatabasePrefix]). Key returns nil if m is not a keyspace notification.
func (m *Message) Key() []byte {
	if !bytes.HasPrefix(m.Channel, []byte(eventChannels)) {
		return nil
	}
	kind, rest, _ := bytes.Cut(m.Channel, []byte("@"))
	number, rest, found := bytes.Cut(rest, []byte(behindNumber))
	db, err := strconv.Atoi(string(number))
	if m.Audience == StandalonePort {
		db += door.Databases
	}
	if !found || err != nil || db < 0 || db >= door.AllDatabases || m.Shard {
		return nil
	}
	switch string(kind) + "@" {
	case byEvent:
		rest = m.Text
	case byKey:
	default:
		return nil
	}
	return append([]byte(door.DatabasePrefix(db)), rest...)
}

// Events reports whether t is a subscription to keyspace notifications. This is the case if every channel that t
// matches begins with "__key".
func (t Topic) Events() bool {
	return t.Kind != Shard && strings.HasPrefix(t.Beginning(), eventChannels)
}
