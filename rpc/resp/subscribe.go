package resp

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/channels"
	"github.com/chordkv/chord/rpc/door"
)

// A subscriber can get a message at any time, between the replies to its commands. A RESP2 client cannot tell messages
// from replies, so it may use only a few commands while it has subscriptions.

var subscribeCommands = []command{
	subscribing("subscribe", "channel", channels.Channel, "2.0.0"),
	subscribing("psubscribe", "pattern", channels.Pattern, "2.0.0"),
	subscribing("ssubscribe", "shardchannel", channels.Shard, "7.0.0"),
	unsubscribing("unsubscribe", "channel", channels.Channel, "2.0.0"),
	unsubscribing("punsubscribe", "pattern", channels.Pattern, "2.0.0"),
	unsubscribing("sunsubscribe", "shardchannel", channels.Shard, "7.0.0"),
}

const subscribeDiffers = "not allowed inside MULTI"

func subscribing(name, what string, kind channels.Kind, since string) command {
	return command{
		spec: spec{
			Name: name, Syntax: what + " [" + what + " ...]", Arity: -2, Flags: redis.PubSub | redis.NoScript, Keys: shards(kind), Group: "pubsub", Since: since,
			Differs: subscribeDiffers,
		},
		mode: immediate | whileSubscribed, plan: func(_ context.Context, s *session, args [][]byte) { s.subscribe(name, kind, args[1:]) },
	}
}

func unsubscribing(name, what string, kind channels.Kind, since string) command {
	return command{
		spec: spec{
			Name: name, Syntax: "[" + what + " [" + what + " ...]]", Arity: -1, Flags: redis.PubSub | redis.NoScript, Keys: shards(kind), Group: "pubsub", Since: since,
			Differs: subscribeDiffers,
		},
		mode: immediate | whileSubscribed, plan: func(_ context.Context, s *session, args [][]byte) { s.unsubscribe(name, kind, args[1:]) },
	}
}

// shards returns the key positions of a subscription command. Cluster clients route shard channels like keys.
func shards(kind channels.Kind) redis.KeySpec {
	if kind == channels.Shard {
		return allKeys
	}
	return redis.KeySpec{}
}

// maxChannel limits the name of a channel, like that of a key.
const maxChannel = 1024

const (
	errChannel redis.Error = "ERR the channel name is longer than 1,024 bytes"
	errInMulti redis.Error = "ERR Command not allowed inside a transaction"
)

// subscriber is the part of a session that publishers use.
type subscriber struct {
	door.Teller
	cluster  *Door             // set on the cluster port
	audience channels.Audience // of its port
	v3       atomic.Bool
	rights   atomic.Pointer[door.Rights]             // nil: the client may hear everything
	topics   [channels.Shard + 1]map[string]struct{} // by kind
}

// subscriberConn is what the connections of a door.Server offer besides door.Teller.
type subscriberConn interface {
	Deliver(n *door.Notice)
	Flush()
	Abort()
}

// busy reports whether there is any subscription.
func (c *subscriber) busy() bool {
	return len(c.topics[channels.Channel])+len(c.topics[channels.Pattern])+len(c.topics[channels.Shard]) > 0
}

// Hear implements channels.Listener.
func (c *subscriber) Hear(n *channels.News) {
	if n.Audience != channels.AllPorts && n.Audience != c.audience {
		return
	}
	if r := c.rights.Load(); r != nil && !mayHear(r, n.Message) {
		return
	}
	if c.cluster != nil { // cluster clients subscribe on every server, so each server reports only its own slots
		if key := n.Key(); key != nil && (c.cluster.slots().owners[ring.Slot(key)] != 0 || door.SingleShard(door.DatabaseOf(key))) {
			return
		}
	}
	notice := &n.Notices[0]
	if c.v3.Load() {
		notice = &n.Notices[1]
	}
	if *notice == nil {
		*notice = door.NewNotice(encodeMessage(n, c.v3.Load()))
	}
	if conn, ok := c.Teller.(subscriberConn); ok {
		conn.Deliver(*notice)
	} else {
		c.Tell(*notice)
	}
}

// EndOfNews sends the messages that Hear has collected; see channels.Listener.
func (c *subscriber) EndOfNews() {
	if conn, ok := c.Teller.(subscriberConn); ok {
		conn.Flush()
	}
}

// Missed disconnects a client that may have missed messages. The protocol has no other way to tell it.
func (c *subscriber) Missed() {
	if conn, ok := c.Teller.(subscriberConn); ok {
		conn.Abort()
	} else {
		go c.Close() // which may block
	}
}

// mayHear reports whether a client may receive a message. A keyspace notification requires read access to its key.
func mayHear(r *door.Rights, m *channels.Message) bool {
	if r.ReadsAll() {
		return true
	}
	if key := m.Key(); key != nil {
		return r.MayRead(key)
	}
	return r.AllowSubscribe(m.Channel) == nil
}

// encodeMessage writes a message as a client gets it.
func encodeMessage(n *channels.News, v3 bool) []byte {
	w := redis.Reply{RESP3: v3}
	switch n.Topic.Kind {
	case channels.Pattern:
		w.Push(4)
		w.Text("pmessage")
		w.Text(n.Topic.Name)
	case channels.Shard:
		w.Push(3)
		w.Text("smessage")
	default:
		w.Push(3)
		w.Text("message")
	}
	w.Bulk(n.Channel)
	w.Bulk(n.Text)
	return w.Out
}

// confine returns an error if a client that has subscriptions may not use the command. Only RESP2 has such a limit.
func (s *session) confine(cmd *command) error {
	if s.RESP3 || cmd.mode&whileSubscribed != 0 {
		return nil
	}
	return redis.Error("ERR Can't execute '" + cmd.Name + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
}

// afterReplies runs do after the earlier replies have been sent. do may block, and sends its own confirmations,
// regardless of CLIENT REPLY.
func (s *session) afterReplies(name string, do func()) {
	if s.tx.open {
		s.tx.broken = true
		s.pipeline.addError(errInMulti)
		return
	}
	cmd, began := s.door.commands[name], time.Now()
	s.waits = func(context.Context) []byte {
		do()
		s.finish(cmd, nil, time.Since(began), 0, nil)
		return []byte{} // nil would mean that the command was canceled
	}
}

func (s *session) subscribe(name string, kind channels.Kind, names [][]byte) {
	topics := make([]channels.Topic, len(names))
	for i, n := range names {
		topics[i] = channels.Topic{Kind: kind, Name: string(n)}
		err := s.maySubscribe(topics[i])
		if len(n) > maxChannel {
			err = errChannel
		}
		if err != nil {
			s.pipeline.addError(failureOf(err))
			return
		}
	}
	s.afterReplies(name, func() {
		s.subscriber.v3.Store(s.RESP3)
		s.subscriber.rights.Store(s.visitor.Rights())
		if s.subscriber.topics[kind] == nil {
			s.subscriber.topics[kind] = make(map[string]struct{})
		}
		if slices.ContainsFunc(topics, channels.Topic.Events) { // the feed must run before the first confirmation
			s.countEventTopics(1)
			defer s.countEventTopics(-1)
		}
		err := s.door.cfg.Channels.Subscribe(&s.subscriber, topics, func(t channels.Topic) {
			if _, has := s.subscriber.topics[kind][t.Name]; !has && t.Events() {
				s.countEventTopics(1)
			}
			s.subscriber.topics[kind][t.Name] = struct{}{}
			s.confirm(name, kind, &t.Name)
		})
		if err != nil {
			s.tell(func(w *redis.Reply) { w.Fail(redis.Error("UNAVAILABLE " + err.Error())) })
		}
	})
}

// unsubscribe ends subscriptions: all of a kind if none is named.
func (s *session) unsubscribe(name string, kind channels.Kind, args [][]byte) {
	names := make([]string, len(args))
	for i, arg := range args {
		names[i] = string(arg)
	}
	s.afterReplies(name, func() {
		if len(names) == 0 {
			names = slices.Collect(maps.Keys(s.subscriber.topics[kind]))
		}
		for _, n := range names {
			s.dropSubscription(kind, n)
			s.confirm(name, kind, &n)
		}
		if len(names) == 0 {
			s.confirm(name, kind, nil)
		}
	})
}

// maySubscribe checks the client's permission for a topic. Any client may subscribe to keyspace notifications, because
// they are filtered by key.
func (s *session) maySubscribe(t channels.Topic) error {
	if t.Events() && s.visitor.Known() {
		return nil
	}
	return s.visitor.MayHear([]byte(t.Beginning()))
}

// recheckSubscriptions closes the connection if, after a new login, the client lacks permission for one of its
// subscriptions.
func (s *session) recheckSubscriptions() error {
	s.subscriber.rights.Store(s.visitor.Rights())
	for kind, names := range s.subscriber.topics {
		for name := range names {
			topic := channels.Topic{Kind: channels.Kind(kind), Name: name}
			if err := s.maySubscribe(topic); err != nil {
				s.closes = true
				return err
			}
		}
	}
	return nil
}

// dropSubscription ends a subscription, if there is one.
func (s *session) dropSubscription(kind channels.Kind, name string) {
	if _, has := s.subscriber.topics[kind][name]; has {
		topic := channels.Topic{Kind: kind, Name: name}
		s.door.cfg.Channels.Unsubscribe(&s.subscriber, topic)
		if topic.Events() {
			s.countEventTopics(-1)
		}
		delete(s.subscriber.topics[kind], name)
	}
}

// dropSubscriptions ends all subscriptions without sending confirmations.
func (s *session) dropSubscriptions() {
	for kind, names := range s.subscriber.topics {
		for name := range names {
			s.dropSubscription(channels.Kind(kind), name)
		}
	}
	s.showSubscriptions()
}

// confirm sends the confirmation of a subscribe or unsubscribe. It counts shard channels separately from other
// subscriptions.
func (s *session) confirm(command string, kind channels.Kind, name *string) {
	s.showSubscriptions()
	s.tell(func(w *redis.Reply) {
		w.Push(3)
		w.Text(command)
		if name != nil {
			w.Text(*name)
		} else {
			w.Null()
		}
		if kind == channels.Shard {
			w.Integer(int64(len(s.subscriber.topics[kind])))
		} else {
			w.Integer(int64(len(s.subscriber.topics[channels.Channel]) + len(s.subscriber.topics[channels.Pattern])))
		}
	})
}

// tell sends an out-of-band reply, after any messages that are already queued.
func (s *session) tell(write func(w *redis.Reply)) {
	w := redis.Reply{RESP3: s.RESP3}
	write(&w)
	s.subscriber.Tell(door.NewNotice(w.Out))
}
