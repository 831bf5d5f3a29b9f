package channels

import (
	"context"
	"errors"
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
	next     time.Time
	pause    time.Duration // between calls while it is down
	around   []string      // whom it knows
	outdated bool          // it runs release ec927ce1; see leaveOut

	// What its clients want to hear.
	process uint64
	turn    uint64 // of its latest call
	wants   wants
	version uint64 // of wants; 0: unknown

	// What it knows that the clients here want to hear.
	told, telling wants  // telling is under way
	knows         uint64 // the version of told; 0: nothing

	calling   bool // a call is under way
	ask, tell bool // there has to be another: to hear of it and others, or to tell it what is wanted here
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
	needed := p.ask || p.tell || !p.down && (len(p.posts) > 0 || p.missed != nil)
	if !needed || b.life.Err() != nil {
		p.calling = false
		return nil
	}
	if p.unsettled != nil { // the same turn keeps the peer from delivering its messages twice
		return p.unsettled
	}
	b.turn++
	p.telling = b.wants
	if p.knows == 0 {
		p.told = wants{}
	}
	q := &chordv1.RelayRequest{
		Addr: b.setup.Addr, Process: b.process, Turn: b.turn, Ask: p.ask, Unaware: p.version == 0,
		Wants: &chordv1.Wants{Since: p.knows, Until: b.version, Changed: p.told.differences(&p.telling)},
	}
	p.fill(q)
	p.ask, p.tell = false, false
	return q
}

// settle takes in the answer to a call.
func (b *Bus) settle(p *peer, q *chordv1.RelayRequest, answer *chordv1.RelayResponse, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.news.Broadcast()
	defer b.heed()
	if err != nil {
		b.leaveOut(p)
		return
	}
	if p.unsettled == q {
		p.acknowledge(answer.GetReceivers())
	}
	p.contact = time.Now()
	p.down, p.pause, p.next = false, 0, time.Now().Add(greetEvery*time.Duration(max(manyProcesses, len(b.peers)))/manyProcesses)
	p.told, p.knows = p.telling, q.GetWants().GetUntil()
	if answer.GetUnaware() {
		p.knows, p.tell = 0, true
	}
	if q.GetAsk() {
		p.around = answer.GetAround()
		b.meet(p.around)
	}
	if q.GetUnaware() && answer.GetWants() != nil {
		p.hear(answer.GetWants())
	}
	p.answered = p.answered || q.GetAsk()
}

// leaveOut stops waiting for a process until it answers again. Its messages stay queued. The caller holds the lock.
func (b *Bus) leaveOut(p *peer) {
	for _, post := range p.posts {
		post.answer(0)
	}
	// Release ec927ce1 forgets a server as soon as it cannot reach it, and would then deliver a repeated call again.
	if p.outdated {
		p.acknowledge(nil)
	}
	if len(p.unsettled.GetPublications()) == 0 {
		p.abandonRequest()
	}
	p.tell, p.ask = false, !p.down // once more at once
	p.down, p.knows = true, 0
	p.next = time.Now().Add(p.pause)
	p.pause = min(max(2*p.pause, look/4), greetEvery)
}

// hear takes in what the clients of a process want to hear. It reports false if that is a change to something that is
// not known.
func (p *peer) hear(w *chordv1.Wants) bool {
	switch {
	case w.GetSince() == 0 && w.GetUntil() < p.version: // the answer to a call that was overtaken by one from there
		return true
	case w.GetSince() == 0:
		p.wants = wants{}
	case w.GetSince() != p.version:
		return false
	}
	p.version = w.GetUntil()
	for _, number := range w.GetChanged() {
		if number < allNumbers {
			p.wants.change(number)
		}
	}
	return true
}
