package channels

import (
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// publishing is messages for whose receivers somebody waits. The lock of the Bus is that of its fields.
type publishing struct {
	receivers []int // of each message
	posts     int   // that have no answer
	over      chan struct{}
}

// answered takes in how many clients of a process have got a message.
func (p *publishing) answered(i, receivers int) {
	p.receivers[i] += receivers
	if p.posts--; p.posts == 0 {
		close(p.over)
	}
}

// Publish delivers messages to their subscribers on all servers, and returns the number of deliveries of each message.
// Messages from the same caller arrive in order. Each message is delivered at most once.
//
// Publish waits up to one second for other servers to respond. If a server does not respond in time, the counts omit
// that server's subscribers. Those subscribers receive the messages late or, if the server stays behind, not at all;
// see [Listener].
func (b *Bus) Publish(messages []*Message) (receivers []int) {
	ctx, cancel := b.promptly()
	defer cancel()
	b.enter(ctx)
	all := &publishing{receivers: make([]int, len(messages)), over: make(chan struct{})}
	b.post(all, messages)
	here, topics := make([]int, len(messages)), make(burst)
	for i, m := range messages {
		here[i] = b.deliver(b.setup.Addr, m, topics)
	}
	b.here.endBurst(topics)
	select {
	case <-all.over:
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if all.posts > 0 {
		b.giveUp(all)
	}
	for i := range here {
		here[i] += all.receivers[i]
	}
	return here
}

// Receivers returns how many local subscriptions match a message. It does not contact other servers.
func (b *Bus) Receivers(m *Message) (receivers int) {
	b.here.wanted(m, func(_ Topic, by map[Listener]struct{}) { receivers += len(by) })
	return receivers
}

// post sends messages to the processes that want them.
func (b *Bus) post(all *publishing, messages []*Message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	for i, m := range messages {
		var posted *chordv1.Publication
		numbers := numbersOf(m)
		for _, p := range b.peers {
			unknown := p.version == 0 && !p.down // it has yet to report its subscriptions
			if !unknown && !p.wantsAny(numbers) {
				continue
			}
			if p.down && p.waiting > maxKept {
				p.miss(numbers)
				continue
			}
			if posted == nil {
				posted = &chordv1.Publication{Channel: m.Channel, Message: m.Text, Shard: m.Shard, Audience: uint32(m.Audience)}
			}
			waits := &post{Publication: posted, published: now, i: i}
			p.posts, p.waiting = append(p.posts, waits), p.waiting+waits.size()
			if !p.down {
				waits.of = all
				all.posts++
			}
		}
	}
	for _, p := range b.peers {
		if len(p.posts) > 0 && !p.down {
			b.call(p)
		}
	}
	if all.posts == 0 {
		close(all.over)
	}
}

// giveUp leaves messages to slow processes to themselves. Where too many wait already, they are not sent any more. The
// caller holds the lock.
func (b *Bus) giveUp(all *publishing) {
	for _, p := range b.peers {
		if p.waiting > maxLate {
			p.drop(func(waits *post) bool { return waits.of == all })
		}
	}
}
