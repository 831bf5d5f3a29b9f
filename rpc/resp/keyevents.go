package resp

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
	rpcclient "github.com/chordkv/chord/rpc/internal/client"
	"github.com/chordkv/chord/rpc/internal/follow"
)

// The parameter notify-keyspace-events is stored in the ring. Applications set it once, when they start, and rely on it
// after they have reconnected to another server or to a restarted one.
const (
	notifyEvents = "notify-keyspace-events"
	notifyKey    = keyspace.SettingPrefix + notifyEvents
	// defaultEvents is what CONFIG GET reports while only del and expired are published, by channels.Bus.Gone.
	defaultEvents = "gxKE"
	// settingTimeout is how long a command waits for the stored parameter before it uses the last known value.
	settingTimeout = time.Second
)

const errEvents redis.Error = "ERR CONFIG SET failed (possibly related to argument '" + notifyEvents + "') - Invalid event class character. Use 'Ag$lshzxeKEtd'."

// keyEvents delivers the events of the change feed to this server's subscribers. It reads the feed only while the
// parameter asks for more than del and expired, and a client here has subscribed to keyspace notifications.
type keyEvents struct {
	keys    *door.Keys
	bus     follow.Bus    // nil if the Door has no change feed
	classes atomic.Uint32 // the last known feed.Classes

	mu          sync.Mutex
	version     node.Version     // of classes
	users       int              // subscribers, including those that are about to join or have recently left
	subscribers map[*client]bool // true if the parameter could not be read for the subscriber
	stopWatch   context.CancelFunc
	follower    *follow.Follower
}

// get returns the value of the parameter.
func (k *keyEvents) get(ctx context.Context) string {
	_ = k.refresh(ctx) // clients that only inspect a server must not fail without a quorum
	if classes := feed.Classes(k.classes.Load()); classes.NeedFeed() {
		return classes.String()
	}
	return defaultEvents
}

// set stores the parameter. Unless replace is set, it only adds classes, so that a client cannot turn off the events of
// other users.
func (k *keyEvents) set(ctx context.Context, classes feed.Classes, replace bool) error {
	_, err := k.keys.Update(door.Own(ctx), []byte(notifyKey), func(stored *node.Result) (*node.Op, error) {
		old, _ := feed.ParseClasses(string(stored.Value))
		next := classes
		if !replace {
			next |= old
		}
		if next == old || !next.NeedFeed() && !old.NeedFeed() {
			return nil, nil
		}
		return &node.Op{Kind: node.OpPut, Value: []byte(next.String()), Shrinks: true}, nil // a full Redis accepts CONFIG SET too
	})
	if err == nil {
		_ = k.refresh(ctx) // the watch catches up otherwise
	}
	return err
}

// refresh reads the parameter, and waits until this server acts on it.
func (k *keyEvents) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(door.Own(ctx), settingTimeout)
	defer cancel()
	k.mu.Lock()
	known := k.version
	k.mu.Unlock()
	stored, err := k.keys.Do(ctx, node.Op{Kind: node.OpGet, Key: []byte(notifyKey)})
	k.mu.Lock()
	// A forced election can undo the parameter. While there is a follower, the watch reports that.
	undone := err == nil && k.version == known && known.Newer(stored.Version)
	if undone && k.follower == nil {
		k.version = node.Version{}
		k.classes.Store(0)
	}
	k.mu.Unlock()
	if f := k.apply(&stored); f != nil {
		f.Await()
	}
	return err
}

// apply adopts a stored value of the parameter unless a newer one is known. It returns the follower, which may be nil.
func (k *keyEvents) apply(stored *node.Result) *follow.Follower {
	k.mu.Lock()
	defer k.mu.Unlock()
	if stored.Version.Newer(k.version) || stored.Undone {
		classes, _ := feed.ParseClasses(string(stored.Value)) // a later release may know more classes
		k.classes.Store(uint32(classes))
		k.version = stored.Version
	}
	k.adjust()
	return k.follower
}

// adjust starts or stops the follower. The caller holds the lock.
func (k *keyEvents) adjust() {
	switch wanted := k.users > 0 && feed.Classes(k.classes.Load()).NeedFeed(); {
	case wanted && k.follower == nil:
		k.follower = k.bus.Server().Follow(follow.AllEvents, follow.Handler{Changes: k.deliver, Resumed: k.disconnectAll})
		k.bus.Supersede(k.follower)
		for c, unsure := range k.subscribers {
			if unsure { // the events may have been enabled all along
				k.disconnect(c)
			}
		}
	case !wanted && k.follower != nil:
		k.bus.Supersede(nil)
		k.follower.Stop()
		k.follower = nil
	}
}

func (k *keyEvents) deliver(changes []feed.Change) {
	for _, c := range changes {
		k.bus.Notify(c, feed.Classes(k.classes.Load()))
	}
}

// disconnectAll tells the subscribers that they may have missed events. The protocol has no message for that, but
// applications read their keys again after a disconnect, because that is how a failover of Redis looks.
func (k *keyEvents) disconnectAll() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for c := range k.subscribers {
		k.disconnect(c)
	}
}

// disconnect closes a connection in the background, because that can take seconds with TLS. The caller holds the lock.
func (k *keyEvents) disconnect(c *client) {
	delete(k.subscribers, c)
	go c.conn.Close()
}

// join must precede a client's first subscription to keyspace notifications. It may wait for two seconds.
func (k *keyEvents) join(c *client) {
	server := k.bus.Server()
	k.mu.Lock()
	if k.users++; k.users == 1 {
		ctx, stop := context.WithCancel(door.Own(server.Context))
		k.stopWatch, k.subscribers = stop, make(map[*client]bool)
		server.Go(func() { k.watch(ctx) })
	}
	k.mu.Unlock()
	err := k.refresh(server.Context)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.subscribers[c] = err != nil
}

// leave undoes join.
func (k *keyEvents) leave(c *client) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.subscribers, c)
	if k.users > 1 { // a timer for each client would let short subscriptions take unlimited memory
		k.users--
		return
	}
	time.AfterFunc(follow.Linger, func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.users--; k.users == 0 {
			k.stopWatch()
			k.adjust()
		}
	})
}

// watch applies the changes of the parameter that clients make through other servers.
func (k *keyEvents) watch(ctx context.Context) {
	// Bound: ctx ends after the last subscriber has left.
	for ctx.Err() == nil {
		_ = k.keys.Watch(ctx, []byte(notifyKey), node.Version{}, func(stored node.Result) error { // it is retried
			k.apply(&stored)
			return nil
		})
		_ = rpcclient.Pause(ctx, settingTimeout) // the loop checks ctx
	}
}

// countEventTopics changes the number of the session's subscriptions to keyspace notifications. It may block if that
// number was 0.
func (s *session) countEventTopics(change int32) {
	k, before := &s.door.keyEvents, s.eventTopics
	s.eventTopics += change
	switch {
	case k.bus == nil:
	case before == 0:
		k.join(s.client)
	case s.eventTopics == 0:
		k.leave(s.client)
	}
}
