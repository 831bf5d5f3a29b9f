package channels

import (
	"slices"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

const (
	// The limits of one call.
	maxPosts     = 1000
	maxPostBytes = 1 << 20 // unless a single message is larger

	// maxLate is how many bytes may stay queued for a slow server after their publishers have stopped waiting.
	maxLate = 64 << 20
	// maxKept replaces maxLate for a server that does not respond, and that has most likely lost its subscribers.
	maxKept = 16 << 20
)

// outbox holds the messages that a peer has not acknowledged. A message leaves it only by being acknowledged, by being
// recorded in missed, with the subscribers of a peer that has restarted, or with a failed call to an outdated peer. The
// lock of the Bus protects it.
type outbox struct {
	posts     []*post
	waiting   int                   // bytes of posts
	unsettled *chordv1.RelayRequest // has the first posts, and is in flight or must be repeated; may be nil
	missed    *wants                // the numbers of dropped messages, until a request has them; nil if there are none
}

// post is a message on its way to a process.
type post struct {
	*chordv1.Publication
	published time.Time
	of        *publishing // nil if the publisher does not wait for it
	i         int         // of the message
}

// size is how many bytes a post takes, roughly.
func (p *post) size() int { return len(p.GetChannel()) + len(p.GetMessage()) + overhead }

// answer ends the publisher's wait for the post.
func (p *post) answer(receivers int) {
	if p.of != nil {
		p.of.answered(p.i, receivers)
		p.of = nil
	}
}

// failPosts ends the publishers' wait for all posts to the peer.
func (p *peer) failPosts() {
	for _, post := range p.posts {
		p.fail(post)
	}
}

// fail ends the publisher's wait for a post that the peer has not acknowledged.
func (p *peer) fail(post *post) {
	if post.of != nil {
		post.of.leaveBehind(p)
	}
	post.answer(0)
}

// fill adds the first messages and the missed numbers to a new request.
func (p *peer) fill(q *chordv1.RelayRequest) {
	size, posts := 0, p.posts[:min(len(p.posts), maxPosts)]
	if p.process == 0 && !p.legacy { // a request that names no process would be delivered again after a restart
		posts = nil
	}
	for i, post := range posts {
		size += post.size()
		if i > 0 && size > maxPostBytes {
			break
		}
		q.Publications = append(q.Publications, post.Publication)
	}
	q.Missed = p.missed.list()
	q.Divisible, p.unsettled, p.missed = true, q, nil
}

// acknowledge removes those messages of the unsettled request that the peer has delivered.
func (o *outbox) acknowledge(receivers []uint32) {
	n := len(o.unsettled.GetPublications())
	if len(receivers) == 0 { // the peer has restarted, or is an implementation of Peers that does not count
		receivers = make([]uint32, n)
	}
	n = min(n, len(receivers))
	for i, post := range o.posts[:n] {
		o.waiting -= post.size()
		post.answer(int(receivers[i]))
	}
	o.posts, o.unsettled = slices.Clone(o.posts[n:]), nil
}

// abandonRequest gives up the unsettled request, and leaves its missed numbers to the next one.
func (o *outbox) abandonRequest() {
	o.missed = o.missed.with(o.unsettled.GetMissed()...)
	o.unsettled = nil
}

// reset empties the outbox of a peer that has restarted.
func (p *peer) reset() {
	p.failPosts()
	p.outbox = outbox{}
}

// miss records that the peer will not get a message, which has the given numbers.
func (p *peer) miss(numbers []uint32) {
	for _, number := range numbers {
		if p.version == 0 || p.wants.has(number) {
			p.missed = p.missed.with(number)
		} else {
			p.skipped = p.skipped.with(number)
		}
	}
}

// drop removes the selected posts, except those of the unsettled request.
func (p *peer) drop(selects func(*post) bool) {
	sent := len(p.unsettled.GetPublications())
	kept := slices.DeleteFunc(p.posts[sent:], func(post *post) bool {
		if !selects(post) {
			return false
		}
		p.waiting -= post.size()
		p.fail(post)
		p.miss(numbersOf(&Message{Channel: post.GetChannel(), Shard: post.GetShard()}))
		return true
	})
	p.posts = p.posts[:sent+len(kept)]
}

// dropAll removes all posts. No call may be in flight.
func (p *peer) dropAll() {
	p.abandonRequest()
	p.drop(func(*post) bool { return true })
}
