package channels

import (
	"context"
	"errors"
)

// errMany is the answer to who subscribes to more than there is room for.
var errMany = errors.New("the clients of this process have subscribed to too much already")

// Subscribe has a client hear what is published from now on, at any process that answers: it waits until all these know
// that, for a second at most. told is called for each topic, before the client hears anything of it.
func (b *Bus) Subscribe(l Listener, topics []Topic, told func(t Topic)) error {
	size := 0
	for _, t := range topics {
		size += len(t.Name) + overhead
	}
	if !b.here.hasCapacity(size) {
		return errMany
	}
	ctx, cancel := b.promptly()
	defer cancel()
	b.enter(ctx)
	b.want(ctx, topics)
	for _, t := range topics {
		if !b.here.add(l, t, func() { told(t) }) {
			b.unwant(t)
		}
	}
	return nil
}

// Unsubscribe has a client hear no more of a topic. It reports false if that had not subscribed.
func (b *Bus) Unsubscribe(l Listener, t Topic) bool {
	removed := b.here.remove(l, t)
	if removed {
		b.unwant(t)
	}
	return removed
}

// want tells all others that topics are wanted here.
func (b *Bus) want(ctx context.Context, topics []Topic) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var wanted []uint32
	for _, t := range topics {
		wanted = append(wanted, t.numbers()...)
	}
	for _, n := range wanted {
		if b.times[n]++; b.times[n] == 1 {
			b.wants.change(n)
			b.version++
		}
	}
	b.heed()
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
}

// unwant forgets that a topic was wanted. The others hear of it with the next call: until then they may send what
// nobody wants.
func (b *Bus) unwant(t Topic) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range t.numbers() {
		if b.times[n]--; b.times[n] == 0 {
			delete(b.times, n)
			b.wants.change(n)
			b.version++
		}
	}
	b.heed()
}
