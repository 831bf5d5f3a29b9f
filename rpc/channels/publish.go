package channels

import (
	"slices"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// publishing is messages for whose receivers somebody waits. The lock of the Bus is that of its fields.
type publishing struct {
	receivers []int // of each message
	posts     int   // that have no answer
	over      chan struct{}
	numbers   [][]uint32      // of each message
	behind    map[string]bool // the addresses of the servers that may lack a message; see announceLate
	urgent    bool            // the first witnesses have not responded, so every peer is asked
}

// leaveBehind records that a peer may lack a message when its publisher gets the reply.
func (p *publishing) leaveBehind(other *peer) {
	if other.stopped || other.legacy {
		return
	}
	if p.behind == nil {
		p.behind = make(map[string]bool)
	}
	p.behind[other.addr] = true
}

// wait waits until all posts are answered, or until the deadline.
func (b *Bus) wait(all *publishing, deadline time.Time) {
	select {
	case <-all.over:
		return
	default:
	}
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case <-all.over:
	case <-timer.C:
	case <-b.life.Done():
	}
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
func (b *Bus) Publish(messages []*Message) (receivers []int) { return b.publish(messages, true) }

// publish is Publish for a client, or for keyspace notifications.
func (b *Bus) publish(messages []*Message, forClient bool) (receivers []int) {
	deadline := time.Now().Add(prompt)
	b.enter(b.life, forClient)
	all := &publishing{receivers: make([]int, len(messages)), over: make(chan struct{}), numbers: make([][]uint32, len(messages))}
	for i, m := range messages {
		all.numbers[i] = numbersOf(m)
	}
	b.post(all, messages)
	here, topics := make([]int, len(messages)), make(burst)
	for i, m := range messages {
		here[i] = b.deliver(b.setup.Addr, m, topics)
	}
	b.here.endBurst(topics)
	b.wait(all, deadline.Add(-witnessTime))
	b.mu.Lock()
	defer b.mu.Unlock()
	if all.posts > 0 {
		b.markSlowPeers(all)
	}
	b.announceLate(all)
	if all.posts > 0 {
		b.mu.Unlock()
		b.wait(all, deadline)
		b.mu.Lock()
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
		numbers := all.numbers[i]
		b.published = b.published.with(numbers...)
		for _, p := range b.peers {
			unknown := (p.version == 0 || !p.answered) && !p.down // it has yet to report its subscriptions
			if !unknown && !p.wantsAny(numbers) {
				p.skipped = p.skipped.with(numbers...)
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
		if p.down {
			all.leaveBehind(p)
		} else if len(p.posts) > 0 {
			b.call(p)
		}
	}
	if len(b.peers) > 0 {
		b.announceToWitnesses(all) // now, so that the announcements share the round trip of the messages
	}
	if all.posts == 0 {
		close(all.over)
	}
}

// markSlowPeers records which peers have not acknowledged all of the messages yet, or have never responded. The caller
// holds the lock.
func (b *Bus) markSlowPeers(all *publishing) {
	for _, p := range b.peers {
		if !p.answered || slices.ContainsFunc(p.posts, func(waits *post) bool { return waits.of == all }) {
			all.leaveBehind(p)
		}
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
