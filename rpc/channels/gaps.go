package channels

import (
	"maps"
	"slices"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// This file lets a subscriber's server detect the missed messages that their publisher's server cannot report, because
// it has crashed or did not know of the subscription. See docs/decisions/0069-missed-messages.md.

const (
	// lostAfter is how long calls to a server fail before it counts as crashed. If it is only cut off, it has noticed
	// that by then, so its witnesses cover the subscriptions that are made later.
	lostAfter = greetEvery + 2*patience
	// absentAfter is how long a server may be without any contact before it assumes that others have forgotten it.
	absentAfter = forgetAfter / 2
	// maxForgotten limits Bus.forgotten.
	maxForgotten = 100
)

// source is what a server knows about a peer as a publisher. It outlasts the peer's entry in Bus.peers.
type source struct {
	process   uint64 // changes whenever the peer restarts; 0 if unknown
	published *wants // numbers on which that process has published, or may have; may be nil
	lost      bool   // it counts as crashed, and any subscribers at risk have been disconnected
	stopped   bool   // it has stopped, and has delivered or reported all of its messages
	legacy    bool   // it runs release 633a7a39 or older, whose stop cannot be told from a crash
}

// identify records a successful contact with a peer, and detects that the peer has restarted or has forgotten this
// server. The caller holds the lock.
func (b *Bus) identify(p *peer, process, session uint64) {
	b.noticeAbsence()
	// A server that responds for the first time may have restarted while its calls failed.
	if p.process == 0 && p.down && session != 0 || p.process != 0 && p.process != process {
		b.lose(p)
	}
	known := p.process == process
	if !known {
		b.startOver(p, process)
	}
	p.contact, p.lost, p.legacy = time.Now(), false, session == 0
	if session > p.remoteSession {
		p.remoteSession, p.knows = session, 0
		p.version, p.wants = 0, wants{} // a peer that has forgotten this server does not report that its subscribers have gone
		b.doubtAll(p)
		if known && b.confirmed[eventsNumber] { // it has not even created notifications while it knew of no subscriber
			p.unsure[eventsNumber] = true
		}
	}
	b.contact, b.company = p.contact, 0
	for _, other := range b.peers {
		if (other == p || !other.down) && !other.stopped {
			b.company++
		}
	}
}

// startOver discards what this server knows about an earlier process at the peer's address.
func (b *Bus) startOver(p *peer, process uint64) {
	if p.process != 0 {
		if p.down { // its clients have reconnected, and must not get old messages
			p.reset()
		}
		b.orphan(p)
		b.openSession(p)
		clear(p.announcements) // they were for its earlier process
		clear(b.witnessed)     // it may have been their target or their witness
	}
	p.previous, p.previousContact, p.source = p.process, p.contact, source{process: process}
	p.turn, p.remoteSession, p.version, p.wants = 0, 0, 0, wants{}
	clear(p.unsure)
}

// absent reports whether this server has lost contact with several others at once, and has none left. It was then
// probably paused or cut off.
func (b *Bus) absent() bool {
	return b.subscribing() && b.company > 1 && time.Since(b.contact) > absentAfter
}

// noticeAbsence makes every peer account for the time in which this server was absent. A peer that has forgotten this
// server has announced nothing to it, so the peer's crash must disconnect all subscribers.
func (b *Bus) noticeAbsence() {
	if !b.absent() {
		return
	}
	for _, p := range b.peers {
		b.demandAccount(p)
	}
}

// demandAccount asks the peer which messages it has skipped. If it does not respond, all subscribers are disconnected.
func (b *Bus) demandAccount(p *peer) {
	p.lost, p.failing, p.ask = false, time.Now(), true
	b.doubtAll(p)
	b.call(p)
}

// doubtAll records that the peer may not know of any subscription here. Keyspace notifications that the peer has never
// created are not included, because otherwise every start of a server would disconnect their subscribers.
func (b *Bus) doubtAll(p *peer) {
	for number := range b.confirmed {
		if number != eventsNumber {
			p.unsure[number] = true
		}
	}
}

// doubt records which peers do not know of the numbers yet, whose subscriptions are about to be confirmed to a client.
func (b *Bus) doubt(wanted []uint32) {
	for _, number := range wanted {
		if b.confirmed[number] { // every peer knows of it or is in doubt already
			continue
		}
		b.confirmed[number] = true
		for _, p := range b.peers {
			if !p.heard(number) {
				p.unsure[number] = true
			}
		}
	}
}

// checkSkipped disconnects the subscribers that may have been confirmed before the peer skipped a message for them.
func (b *Bus) checkSkipped(p *peer, skipped []uint32) {
	for _, number := range skipped {
		if p.unsure[number] {
			b.gaps = b.gaps.with(number)
		}
	}
	if slices.Contains(skipped, everything) {
		b.gaps = b.gaps.with(slices.Collect(maps.Keys(p.unsure))...)
	}
}

// skip treats messages that this server discards as if the peer had skipped them. The peer reports them too, but its next
// messages could arrive first.
func (b *Bus) skip(p *peer, messages []*chordv1.Publication) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range messages {
		b.checkSkipped(p, numbersOf(&Message{Channel: m.GetChannel(), Shard: m.GetShard()}))
	}
}

// acknowledgeSkipped records that the peer has checked the skipped numbers of a request.
func (p *peer) acknowledgeSkipped(q *chordv1.RelayRequest) {
	switch {
	case len(q.GetSkipped()) == 0 || q.GetSession() != p.session:
	case p.inherited != nil: // the list was a mixture, so the next request repeats this server's part
		p.inherited = nil
	case !p.changed: // otherwise more may have been skipped
		p.skipped = p.skipped.without(q.GetSkipped())
	}
}

// resolve ends the doubts of a request whose subscriptions the peer has recorded.
func (b *Bus) resolve(p *peer, q *chordv1.RelayRequest, answer *chordv1.RelayResponse) {
	b.checkSkipped(p, answer.GetSkipped())
	for _, number := range q.GetUnsure() {
		if number == eventsNumber && p.unsure[number] && !p.legacy {
			b.gaps = b.gaps.with(number)
		}
		delete(p.unsure, number)
	}
}

// lose disconnects the subscribers for which a peer that seems to have crashed may have had messages. It is called
// again if the peer restarts, because the peer may have been only cut off, and have published more.
func (b *Bus) lose(p *peer) {
	if !p.stopped && !p.legacy {
		if !p.lost {
			p.published = p.published.with(slices.Collect(maps.Keys(p.unsure))...)
		}
		b.gaps = b.gaps.with(p.published.list()...)
	}
	p.lost = true
}

// remember keeps what is needed of a peer that is being forgotten, in case it was only cut off.
func (b *Bus) remember(p *peer) {
	b.orphan(p)
	clear(b.witnessed)
	if p.stopped || p.legacy {
		return
	}
	for addr := range b.forgotten {
		if len(b.forgotten) < maxForgotten {
			break
		}
		delete(b.forgotten, addr)
	}
	b.forgotten[p.addr] = p.source
}

// notePublisher records the numbers of the peer's messages. That includes messages without a receiver, because the peer
// is not asked about a later subscription whose number is wanted already.
func (b *Bus) notePublisher(p *peer, messages []*chordv1.Publication) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range messages {
		p.published = p.published.with(numbersOf(&Message{Channel: m.GetChannel(), Shard: m.GetShard()})...)
	}
}

// reportGaps informs the subscribers that Bus.gaps selects. The caller must not hold the lock.
func (b *Bus) reportGaps() {
	b.mu.Lock()
	gaps := b.gaps
	b.gaps = nil
	b.mu.Unlock()
	b.here.reportMissed(gaps)
}
