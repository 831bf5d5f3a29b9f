package channels

import (
	"context"
	"maps"
	"slices"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A server learns that a peer publishes on a topic from the peer's messages. If a message is acknowledged to its
// publisher before it has arrived, that knowledge must survive a crash of the peer. The peer therefore first announces
// the message's numbers to some other servers, its witnesses, which forward them.
//
// A publisher cannot tell whether a partition hides servers that it has forgotten or has never met. It therefore also
// announces each number once for anyone, and the witnesses pass that on to the subscribers' servers that they meet
// later.

const (
	maxWitnesses = 3
	// witnessTime is the part of prompt that is reserved for the witnesses.
	witnessTime = 300 * time.Millisecond
	// anyone is the target of announcements for the servers that the publisher does not know.
	anyone = ""
	// maxAnnounced is how many channels a server announces for anyone. It then announces everything, which ends the cost.
	maxAnnounced = 32
)

// route identifies announcements that can be merged.
type route struct {
	publisher string
	process   uint64
	target    string
}

func routeOf(a *chordv1.Announcement) route {
	return route{a.GetPublisher(), a.GetProcess(), a.GetTarget()}
}

// announceLate waits until a witness knows the numbers of messages that some servers may not get in time. It gives up
// after witnessTime, or if no witness responds. The caller holds the lock.
func (b *Bus) announceLate(all *publishing) {
	if len(b.peers) == 0 || b.announceToWitnesses(all) {
		return
	}
	if !b.awaitWitness(all) {
		all.urgent = true // a partition that has not been noticed yet may hide all of the first witnesses
		b.awaitWitness(all)
	}
}

// awaitWitness waits for half of witnessTime, and replaces witnesses that fail meanwhile. It returns false on a timeout.
func (b *Bus) awaitWitness(all *publishing) (done bool) {
	ctx, cancel := context.WithTimeout(b.life, witnessTime/2)
	defer cancel()
	return b.await(ctx, func() bool { return b.announceToWitnesses(all) })
}

// announceToWitnesses queues the announcements that no witness has acknowledged yet. It returns true if there is
// nothing to wait for.
func (b *Bus) announceToWitnesses(all *publishing) (done bool) {
	done = true
	for _, target := range append(slices.Collect(maps.Keys(all.behind)), anyone) {
		missing := b.unwitnessed(all, target)
		if len(missing) == 0 {
			continue
		}
		for _, w := range b.witnesses(all) {
			b.queueAnnouncement(w, route{b.setup.Addr, b.process, target}, missing)
			done = false
		}
	}
	return done
}

// unwitnessed returns the numbers that still have to be announced for a target. They are not limited to the target's
// known subscriptions, because it may have new ones.
func (b *Bus) unwitnessed(all *publishing, target string) (missing []uint32) {
	witnessed := b.witnessed[target]
	if witnessed.has(everything) {
		return nil
	}
	for _, numbers := range all.numbers {
		for _, number := range numbers {
			if !witnessed.has(number) {
				missing = append(missing, number)
			}
		}
	}
	if target == anyone && len(missing) > 0 {
		return b.forAnyone(missing)
	}
	return missing
}

// forAnyone returns what this server announces for anyone, in order to cover some numbers.
func (b *Bus) forAnyone(numbers []uint32) []uint32 {
	if b.published.channels() > maxAnnounced {
		return []uint32{everything}
	}
	return numbers
}

// witnesses returns the first usable peers for some messages, which may be nil. It prefers the nearest neighbors,
// because those notice a crash of this server without calling it. It contacts them if they are new.
func (b *Bus) witnesses(all *publishing) (chosen []*peer) {
	if all == nil {
		all = new(publishing)
	}
	consider := func(addrs []string) {
		for _, addr := range addrs {
			if len(chosen) == maxWitnesses && !all.urgent {
				return
			}
			if p := b.peerAt(addr); !p.down && !p.stopped && !p.legacy && !all.behind[addr] && !slices.Contains(chosen, p) {
				chosen = append(chosen, p)
			}
		}
	}
	consider(b.neighbors)
	if len(chosen) < maxWitnesses || all.urgent {
		consider(slices.Sorted(maps.Keys(b.peers)))
	}
	return chosen
}

// queueAnnouncement sends numbers to a peer, with every call until the peer acknowledges them.
func (b *Bus) queueAnnouncement(p *peer, r route, numbers []uint32) {
	if len(numbers) > 0 {
		p.announcements[r] = p.announcements[r].with(numbers...)
		b.call(p)
	}
}

// pendingAnnouncements returns the announcements for the next call to the peer.
func (p *peer) pendingAnnouncements() (list []*chordv1.Announcement) {
	for r, numbers := range p.announcements {
		list = append(list, &chordv1.Announcement{Publisher: r.publisher, Process: r.process, Target: r.target, Numbers: numbers.list()})
	}
	return list
}

// acknowledgeAnnouncements records that the peer has received announcements.
func (b *Bus) acknowledgeAnnouncements(p *peer, sent []*chordv1.Announcement) {
	for _, a := range sent {
		r := routeOf(a)
		if p.announcements[r] = p.announcements[r].without(a.GetNumbers()); p.announcements[r] == nil {
			delete(p.announcements, r)
		}
		if r.process == b.process && !p.legacy {
			b.witnessed[r.target], p.witness = b.witnessed[r.target].with(a.GetNumbers()...), true
		}
	}
}

// takeAnnouncement handles an announcement from a peer, as its target or as a witness.
func (b *Bus) takeAnnouncement(from *peer, a *chordv1.Announcement) {
	r, numbers := routeOf(a), a.GetNumbers()
	switch {
	case r.publisher == "" || r.publisher == b.setup.Addr: // only another server's announcements make sense
	case r.target == b.setup.Addr:
		b.noteAnnounced(b.peerAt(r.publisher), r.process, numbers)
	default:
		// An unknown target gets the numbers from passOnAnnounced. Creating a peer for it here would let the servers
		// remind each other of a dead server forever.
		from.announced = from.announced.with(numbers...)
		for _, p := range b.peers {
			if p.addr == r.target || r.target == anyone && p != from && p.down && !p.stopped {
				b.queueAnnouncement(p, route{r.publisher, r.process, p.addr}, numbers)
			}
		}
	}
}

// presumedUp returns the peers that a new server must know. The ring may have dropped a peer whose calls have not
// failed yet, and a witness does not forward announcements for anyone to such a peer.
func (b *Bus) presumedUp() (addrs []string) {
	for addr, p := range b.peers {
		recent := p.subscribes() || time.Since(p.contact) < lostAfter // any other may have failed unnoticed
		if recent && !p.down && !p.stopped && !p.legacy {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// passOnAnnounced tells a peer that has begun to subscribe, or was forgotten, what this server has witnessed. The numbers
// of publishers that may have ended long ago count as skipped, so that they affect only the subscribers that this server
// did not know of.
func (b *Bus) passOnAnnounced(to *peer) {
	to.inherited = b.orphaned.clone()
	for _, p := range b.peers {
		switch {
		case p == to || p.announced == nil:
		case p.lost || p.stopped:
			to.inherited = to.inherited.with(p.announced.list()...)
		case !p.down && time.Since(p.contact) > lostAfter: // it may have restarted without the ring noticing
			to.inherited = to.inherited.with(p.announced.list()...)
			p.awaitedBy, p.ask = append(p.awaitedBy, to), true
			b.call(p)
		default:
			b.passOn(p, to)
		}
	}
}

// passOnVerified completes passOnAnnounced after a call to a publisher.
func (b *Bus) passOnVerified(publisher *peer) {
	for _, to := range publisher.awaitedBy {
		b.passOn(publisher, to)
	}
	publisher.awaitedBy = nil
}

func (b *Bus) passOn(publisher, to *peer) {
	b.queueAnnouncement(to, route{publisher.addr, publisher.process, to.addr}, publisher.announced.list())
}

// orphan keeps the announcements of a process that has restarted or is being forgotten.
func (b *Bus) orphan(p *peer) {
	b.orphaned, p.announced = b.orphaned.with(p.announced.list()...), nil
}

// noteAnnounced records that a process at the peer's address has published on the numbers.
//
// If only the link to the peer is cut, the peer continues to publish after it counts as crashed. It repeats its
// announcements after each failed call, and so more often than lostAfter. Its last message therefore precedes recheck.
func (b *Bus) noteAnnounced(p *peer, process uint64, numbers []uint32) {
	if p.process == 0 {
		p.process = process
	}
	if slices.Contains(numbers, everything) {
		b.noteUnlimited(p, process)
	}
	p.lost = p.lost && p.down // otherwise the call below decides
	same := p.process == process
	if same {
		p.published, p.recheck = p.published.with(numbers...), time.Now().Add(lostAfter)
	}
	if !same || p.lost && !p.stopped {
		b.gaps = b.gaps.with(numbers...)
	}
	p.ask = true // it may have crashed
	b.call(p)
}

// noteUnlimited handles the announcement that a process may have published on any topic. Such a process announces exact
// numbers to the servers with which it has had contact recently. To the others it can list what it has skipped, so only
// its end disconnects all of their subscribers.
func (b *Bus) noteUnlimited(p *peer, process uint64) {
	switch {
	case process == p.process && time.Since(p.contact) < absentAfter:
	case process == p.previous && time.Since(p.previousContact) < absentAfter:
	case process == p.process:
		b.demandAccount(p)
	default:
		b.gaps = b.gaps.with(slices.Collect(maps.Keys(b.confirmed))...)
	}
}
