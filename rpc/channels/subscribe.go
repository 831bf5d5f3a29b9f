package channels

import (
	"context"
	"errors"
	"time"
)

// errMany is the error for a subscription that would exceed maxSubscribed.
var errMany = errors.New("this server has reached its memory limit for subscriptions")

// Subscribe subscribes the listener l to the given topics. It waits up to one second for all reachable servers to learn
// of the subscriptions. It calls onSubscribed once per topic, before l receives any message on that topic.
//
// Messages that reach this server during that wait are delivered afterward, unless they were sent to its process from
// before a restart. In Redis a subscription takes effect at once, and clients such as Celery rely on that: they cause a
// message without reading the confirmation first.
//
// Subscribe fails if the total size of this server's subscriptions would exceed 64 MiB.
func (b *Bus) Subscribe(l Listener, topics []Topic, onSubscribed func(t Topic)) error {
	size := 0
	for _, t := range topics {
		size += len(t.Name) + overhead
	}
	if !b.here.hasCapacity(size) {
		return errMany
	}
	ctx, cancel := b.promptly()
	defer cancel()
	early := &backlog{full: cancel}
	b.here.hold(l, topics, early)
	wanted := b.want(topics)
	b.enter(ctx, true)
	b.announce(ctx, wanted)
	for _, t := range b.here.confirm(l, topics, early, onSubscribed) {
		b.unwant(t)
	}
	return nil
}

// Unsubscribe ends the subscription of listener l to topic t. It returns false if l was not subscribed to t.
func (b *Bus) Unsubscribe(l Listener, t Topic) bool {
	removed := b.here.remove(l, t)
	if removed {
		b.unwant(t)
	}
	return removed
}

// want records that topics are wanted here, and returns their numbers. Every later call to a peer reports them.
func (b *Bus) want(topics []Topic) (wanted []uint32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, t := range topics {
		wanted = append(wanted, t.numbers()...)
	}
	for _, n := range wanted {
		if b.times[n]++; b.times[n] == 1 {
			b.wants.change(n)
			b.version++
		}
	}
	b.listen()
	b.heed()
	return wanted
}

// announce waits until all reachable peers know that the numbers are wanted here, and records which peers do not.
func (b *Bus) announce(ctx context.Context, wanted []uint32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	know := func(p *peer) bool {
		for _, n := range wanted {
			if !p.heard(n) {
				return false
			}
		}
		return true
	}
	for _, p := range b.peers {
		if !know(p) {
			p.tell = true
			b.call(p)
		}
	}
	b.until(ctx, know)
	b.doubt(wanted)
}

// unwant forgets that a topic was wanted. The others hear of it with the next call: until then they may send what
// nobody wants.
func (b *Bus) unwant(t Topic) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wanted = time.Now()
	for _, n := range t.numbers() {
		if b.times[n]--; b.times[n] == 0 {
			delete(b.times, n)
			delete(b.confirmed, n)
			for _, p := range b.peers {
				delete(p.unsure, n)
			}
			b.wants.change(n)
			b.version++
		}
	}
	b.heed()
}
