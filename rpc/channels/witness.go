package channels

import (
	"context"
	"slices"
	"strings"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A server learns that a peer publishes on a topic from the peer's messages. If a message is acknowledged to its
// publisher before it has arrived, that knowledge must survive a crash of the peer. The peer therefore first announces
// the message's numbers to some other servers, its witnesses, which forward them.

const (
	maxWitnesses = 3
	// witnessTime is the part of prompt that is reserved for the witnesses.
	witnessTime = 300 * time.Millisecond
	// unreachable is the target of announcements for the servers that the publisher has forgotten.
	unreachable = ""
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
	if len(b.unwitnessed(all)) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(b.life, witnessTime)
	defer cancel()
	b.await(ctx, func() bool {
		missing, witnesses := b.unwitnessed(all), b.witnesses(all)
		for _, w := range witnesses { // a witness that has failed meanwhile is replaced
			for target, numbers := range missing {
				b.queueAnnouncement(w, route{b.setup.Addr, b.process, target}, numbers)
			}
		}
		return len(missing) == 0 || len(witnesses) == 0
	})
}

// unwitnessed returns the numbers that still have to be announced, by target. They are not limited to the target's
// known subscriptions, because it may have new ones.
func (b *Bus) unwitnessed(all *publishing) (missing map[string][]uint32) {
	for target := range all.behind {
		witnessed := b.witnessed[target]
		for _, numbers := range all.numbers {
			for _, number := range numbers {
				if witnessed.has(number) {
					continue
				}
				if missing == nil {
					missing = make(map[string][]uint32)
				}
				missing[target] = append(missing[target], number)
			}
		}
	}
	return missing
}

// witnesses returns the first usable peers after this server in the order of addresses, which spreads the work.
func (b *Bus) witnesses(all *publishing) (usable []*peer) {
	for _, p := range b.peers {
		if !p.down && !p.stopped && !p.legacy && !all.behind[p.addr] {
			usable = append(usable, p)
		}
	}
	slices.SortFunc(usable, func(p, q *peer) int { return strings.Compare(p.addr, q.addr) })
	first := max(0, slices.IndexFunc(usable, func(p *peer) bool { return p.addr > b.setup.Addr }))
	return slices.Concat(usable[first:], usable[:first])[:min(len(usable), maxWitnesses)]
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
			b.witnessed[r.target] = b.witnessed[r.target].with(a.GetNumbers()...)
		}
	}
}

// takeAnnouncement handles an announcement, as its target or as a witness.
func (b *Bus) takeAnnouncement(a *chordv1.Announcement) {
	r, numbers := routeOf(a), a.GetNumbers()
	switch {
	case r.publisher == "" || r.publisher == b.setup.Addr: // only another server's announcements make sense
	case r.target == b.setup.Addr:
		b.noteAnnounced(b.peerAt(r.publisher), r.process, numbers)
	case r.target == unreachable:
		b.published = b.published.with(numbers...) // for the servers that this one has forgotten too
		for _, p := range b.peers {
			if p.down && p.addr != r.publisher {
				b.queueAnnouncement(p, route{r.publisher, r.process, p.addr}, numbers)
			}
		}
	default:
		b.queueAnnouncement(b.peerAt(r.target), r, numbers)
	}
}

// noteAnnounced records that a process at the peer's address has published on the numbers.
//
// If only the link to the peer is cut, the peer continues to publish after it counts as crashed. It repeats its
// announcements after each failed call, and so more often than lostAfter. Its last message therefore precedes recheck.
func (b *Bus) noteAnnounced(p *peer, process uint64, numbers []uint32) {
	if p.process == 0 {
		p.process = process
	}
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
