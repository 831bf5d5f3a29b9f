package channels

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// peer is another process. There is one call to it at a time, and what comes meanwhile waits for the next: so messages
// keep their order, and many cost little more than one.
type peer struct {
	addr     string
	down     bool      // it does not answer: nobody waits for it
	answered bool      // it has said what its clients want to hear
	contact  time.Time // of the latest successful call in either direction
	failing  time.Time // since when it is down
	next     time.Time
	interval time.Duration // at which it calls while it has subscribers
	pause    time.Duration // between calls while it is down
	around   []string      // the servers that it has named in its latest response
	adjacent bool          // it is a neighbor in the ring
	sighted  time.Time     // when it last was one
	outdated bool          // it runs release ec927ce1; see leaveOut

	// Which messages may have been lost between the two servers; see gaps.go and witness.go.
	source
	previous               uint64           // its process before the latest restart; 0 if none is known
	previousContact        time.Time        // of the latest successful call with that process
	recheck                time.Time        // when to lose it again, if it is down then; see noteAnnounced
	session, remoteSession uint64           // this server's and the peer's; see RelayRequest.Session
	unsure                 map[uint32]bool  // numbers that were confirmed to clients here, although it may not have known of them
	skipped                *wants           // numbers of messages that it was not sent, until it has acknowledged that; may be nil
	announcements          map[route]*wants // that it has not acknowledged
	announced              *wants           // numbers that its process has announced to this server as a witness; may be nil
	inherited              *wants           // numbers that ended publishers may have skipped, until it has acknowledged them; may be nil
	witness                bool             // it has acknowledged an announcement of this server
	awaitedBy              []*peer          // they get its announcements once a call has shown whether its process still runs
	toldLeaving            bool             // it knows that this server is stopping

	// What its clients want to hear.
	turn    uint64 // of its latest call
	wants   wants
	version uint64 // of wants; 0: unknown
	changed bool   // wants has changed since the latest request to it was created

	// What it knows that the clients here want to hear.
	told, telling wants  // telling is under way
	knows         uint64 // the version of told; 0: nothing

	calling   bool   // a call is under way
	ask, tell bool   // there has to be another: to hear of it and others, or to tell it what is wanted here
	called    uint64 // its process when the latest call began
	outbox

	inbox sync.Mutex // held while what it has sent is delivered
	last  relayed    // protected by inbox
}

// relayed is the latest Relay that a server has sent here. The server repeats it if the response is lost.
type relayed struct {
	process, turn uint64
	response      *chordv1.RelayResponse
}

// heard reports whether the process knows that a number is wanted here, and will not be told otherwise.
func (p *peer) heard(number uint32) bool {
	return p.knows > 0 && p.told.has(number) && (!p.calling || p.telling.has(number))
}

// wantsAny reports whether a process wants to hear one of some numbers.
func (p *peer) wantsAny(numbers []uint32) bool {
	return p.version > 0 && p.wants.any(numbers)
}

// call has a process told what there is to tell. The caller holds the lock.
func (b *Bus) call(p *peer) {
	if p.calling || b.life.Err() != nil {
		return
	}
	p.calling = true
	b.tasks.Go(func() {
		for q := b.request(p); q != nil; q = b.request(p) {
			answer, err := b.send(p.addr, q)
			b.settle(p, q, answer, err)
			b.reportGaps()
		}
	})
}

// redial is how long a process is tried again that was not reached: a connection may have been closed for want of use.
const redial = 300 * time.Millisecond

// send makes a call.
func (b *Bus) send(addr string, q *chordv1.RelayRequest) (answer *chordv1.RelayResponse, err error) {
	ctx, cancel := context.WithTimeout(b.life, patience+dataformat.TransferTime(q.SizeVT()))
	defer cancel()
	for began := time.Now(); ; time.Sleep(redial / 10) {
		answer, err = b.setup.Peers.Relay(ctx, addr, q)
		if !errors.Is(err, rpc.ErrNotSent) || time.Since(began) > redial || ctx.Err() != nil {
			return answer, err
		}
	}
}

// request returns the next call to a process, nil if there is nothing to say.
func (b *Bus) request(p *peer) *chordv1.RelayRequest {
	b.mu.Lock()
	defer b.mu.Unlock()
	failed := p.down || p.unsettled != nil
	if failed && len(p.posts) > 0 && time.Since(p.posts[0].published) > keepFor {
		p.dropAll()
	}
	pending := len(p.posts) > 0 || p.missed != nil || len(p.announcements) > 0 || len(p.unsure) > 0 || p.inherited != nil ||
		b.leaving && !p.toldLeaving
	needed := p.ask || p.tell || !p.down && pending
	if !needed || b.life.Err() != nil {
		p.calling = false
		if b.leaving {
			b.news.Broadcast()
		}
		return nil
	}
	p.called = p.process
	if p.unsettled != nil { // the same turn keeps the peer from delivering its messages twice
		return p.unsettled
	}
	b.turn++
	p.telling = b.wants
	if p.knows == 0 {
		p.told = wants{}
	}
	q := &chordv1.RelayRequest{
		Addr: b.setup.Addr, Process: b.process, Turn: b.turn, Ask: p.ask, Unaware: p.version == 0 || !p.answered,
		Wants:   &chordv1.Wants{Since: p.knows, Until: b.version, Changed: p.told.differences(&p.telling)},
		Session: p.session, Unsure: slices.Collect(maps.Keys(p.unsure)), Skipped: p.skipped.common(&p.wants),
		Announcements: p.pendingAnnouncements(), Leaving: b.leaving && len(p.posts) == 0,
		IntervalMs: uint32(b.interval().Milliseconds()), Callee: p.process,
	}
	if q.Leaving { // the peer cannot ask later about subscriptions that are still unknown here
		q.Skipped = p.skipped.list()
	}
	q.Skipped = append(q.Skipped, p.inherited.list()...)
	p.fill(q)
	p.ask, p.tell, p.changed = false, false, false
	return q
}

// settle takes in the answer to a call.
func (b *Bus) settle(p *peer, q *chordv1.RelayRequest, answer *chordv1.RelayResponse, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.news.Broadcast()
	defer b.heed()
	defer b.passOnVerified(p)
	superseded := p.called != 0 && answer.GetProcess() == p.called && p.process != p.called // it has restarted since
	if err != nil || superseded {
		b.leaveOut(p)
		return
	}
	if p.unsettled == q {
		p.acknowledge(answer.GetReceivers())
	}
	process := answer.GetProcess()
	if process == 0 && p.legacy { // such a server identifies itself only in its requests
		process = p.process
	}
	p.toldLeaving = p.toldLeaving || q.GetLeaving()
	b.identify(p, process, answer.GetSession())
	b.acknowledgeAnnouncements(p, q.GetAnnouncements())
	p.published = p.published.with(answer.GetPublished()...)
	p.acknowledgeSkipped(q)
	p.down, p.pause = false, 0
	p.told, p.knows = p.telling, q.GetWants().GetUntil()
	if answer.GetUnaware() {
		p.knows, p.tell = 0, true
	} else {
		b.resolve(p, q, answer)
	}
	if q.GetAsk() { // other calls must not postpone the next question, or p.around would name a dead server forever
		p.next = time.Now().Add(b.interval())
		if b.meetsAll() {
			p.around = answer.GetAround()
			b.meet(p.around)
		} else {
			p.around = answer.GetSubscribers()
		}
		b.meetSubscribers(answer.GetSubscribers())
	}
	// If the peer has sent its subscriptions meanwhile, it relies on this server having exactly that version.
	if p.version == 0 && answer.GetWants() != nil {
		b.hear(p, answer.GetWants())
	}
	p.ask = p.ask || p.version == 0 && !q.GetUnaware() // it has restarted
	p.answered = p.answered || q.GetAsk()
}

// leaveOut stops waiting for a process until it answers again. Its messages stay queued. The caller holds the lock.
func (b *Bus) leaveOut(p *peer) {
	p.failPosts()
	delete(b.witnessed, p.addr) // see noteAnnounced
	// Release ec927ce1 forgets a server as soon as it cannot reach it, and would then deliver a repeated call again.
	if p.outdated {
		p.acknowledge(nil)
	}
	if len(p.unsettled.GetPublications()) == 0 {
		p.abandonRequest()
	}
	if !p.down {
		p.failing = time.Now()
		delete(b.witnessed, anyone) // it may have been the witness
	}
	p.tell, p.ask = false, !p.down // once more at once
	p.down, p.knows = true, 0
	p.next = time.Now().Add(p.pause)
	p.pause = min(max(2*p.pause, look/4), greetEvery)
}

// hear takes in what the clients of a process want to hear. It reports false if that is a change to something that is
// not known.
func (b *Bus) hear(p *peer, w *chordv1.Wants) bool {
	subscribed := p.subscribes()
	switch {
	case w.GetSince() == 0:
		p.wants = wants{}
	case w.GetSince() != p.version:
		return false
	}
	p.changed = p.changed || p.version != w.GetUntil()
	p.version = w.GetUntil()
	for _, number := range w.GetChanged() {
		if number < allNumbers {
			p.wants.change(number)
		}
	}
	if !subscribed && p.subscribes() {
		b.passOnAnnounced(p)
	}
	return true
}
