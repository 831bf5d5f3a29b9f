package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// listener is a client that waits for messages: a blocked pop, a subscription or a watch.
type listener struct {
	name  string
	send  func(message string) error // through a server other than the listener's, where possible
	lossy bool                       // a message may be lost while servers fail over

	mu   sync.Mutex
	last string // the latest message
	err  error  // why the listener has ended
}

// run calls receive in the background. A listener must last until the end of the test, so any result is an error.
func (l *listener) run(t *testing.T, receive func(ctx context.Context) error, interrupt func() error) *listener {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		err := receive(t.Context())
		l.mu.Lock()
		defer l.mu.Unlock()
		l.err = fmt.Errorf("%s has ended: %w", l.name, err)
	}()
	t.Cleanup(func() {
		if interrupt != nil {
			_ = interrupt() // the test is over
		}
		<-ended
	})
	return l
}

func (l *listener) received(message string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last = message
}

func (l *listener) state() (last string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last, l.err
}

// popper blocks in BRPOP at a server, over and over.
func popper(t *testing.T, d *chordd, sender *redis.Client, key string) *listener {
	client := d.redisClient(t)
	l := &listener{name: fmt.Sprintf("BRPOP %s at %s", key, d.name)}
	l.send = func(message string) error { return sender.LPush(t.Context(), key, message).Err() }
	return l.run(t, func(ctx context.Context) error {
		for {
			reply, err := client.BRPop(ctx, 0, key).Result()
			if err != nil {
				return err
			}
			l.received(reply[1])
		}
	}, client.Close)
}

// waitBlocked waits until each server has n blocked clients.
func waitBlocked(t *testing.T, servers []*chordd, n int) {
	t.Helper()
	for _, d := range servers {
		client := d.redisClient(t)
		eventually(t, 20*time.Second, "blocked at "+d.name, func() error {
			info, err := client.Info(t.Context(), "clients").Result()
			if err == nil && !strings.Contains(info, fmt.Sprintf("blocked_clients:%d\r\n", n)) {
				err = fmt.Errorf("want %d blocked clients: %s", n, info)
			}
			return err
		})
	}
}

// subscriber subscribes to a channel at a server.
func subscriber(t *testing.T, d *chordd, sender *redis.Client, channel string) *listener {
	t.Helper()
	subscription := d.redisClient(t).Subscribe(t.Context(), channel)
	if _, err := subscription.Receive(t.Context()); err != nil {
		t.Fatalf("SUBSCRIBE at %s: %v", d.name, err)
	}
	l := &listener{name: fmt.Sprintf("SUBSCRIBE %s at %s", channel, d.name), lossy: true}
	l.send = func(message string) error { return sender.Publish(t.Context(), channel, message).Err() }
	return l.run(t, func(ctx context.Context) error {
		for {
			message, err := subscription.ReceiveMessage(ctx)
			if err != nil {
				return err
			}
			l.received(message.Payload)
		}
	}, subscription.Close)
}

// keyWatcher watches a key with the Go client.
func keyWatcher(t *testing.T, client *rpc.Client, sender *redis.Client, key string) *listener {
	l := &listener{name: "the watch of the key " + key}
	l.send = func(message string) error { return sender.Set(t.Context(), key, message, 0).Err() }
	return l.run(t, func(ctx context.Context) error {
		return client.Watch(ctx, []byte(key), node.Version{}, func(r node.Result) error {
			l.received(string(r.Value))
			return nil
		})
	}, nil)
}

// prefixWatcher watches a prefix with the Go client.
func prefixWatcher(t *testing.T, client *rpc.Client, sender *redis.Client, prefix string) *listener {
	l := &listener{name: "the watch of the prefix " + prefix}
	l.send = func(message string) error { return sender.Set(t.Context(), prefix+message, message, 0).Err() }
	return l.run(t, func(ctx context.Context) error {
		return client.WatchPrefix(ctx, []byte(prefix), rpc.PrefixOptions{}, func(_ []byte, r node.Result) error {
			l.received(string(r.Value))
			return nil
		})
	}, nil)
}

// wantDelivered sends a message to each listener, and waits until all have received it.
func wantDelivered(t *testing.T, listeners []*listener, message string) {
	t.Helper()
	send := func(l *listener) {
		if err := l.send(message); err != nil {
			t.Errorf("send %q to %s: %v", message, l.name, err)
		}
	}
	var sending sync.WaitGroup
	for _, l := range listeners {
		sending.Go(func() { send(l) })
	}
	sending.Wait()
	eventually(t, 20*time.Second, fmt.Sprintf("%q is delivered", message), func() error {
		var errs []error
		for _, l := range listeners {
			last, err := l.state()
			if err != nil {
				t.Fatal(err)
			}
			if last == message {
				continue
			}
			errs = append(errs, fmt.Errorf("%s is still at %q", l.name, last))
			if l.lossy {
				send(l)
			}
		}
		return errors.Join(errs...)
	})
}
