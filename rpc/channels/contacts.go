package channels

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// This file decides which other servers a server calls. That depends on its role:
//
//   - A server with subscribers finds all others, and calls each of them regularly.
//   - A server that publishes calls the servers with subscribers, and its witnesses. The witnesses name the servers with
//     subscribers that cannot reach it.
//   - Any other server only responds. It learns from its neighbor lists that a peer may have failed.
//
// A server that has just joined may be unknown to the servers with subscribers, so it asks its neighbors for them.

const (
	// linger is how long a server keeps a role after its last subscriber or message.
	linger = 30 * time.Second
	// maxIntroductions is how many neighbors a new server contacts. It covers both sides of eight virtual nodes.
	maxIntroductions = 16
)

// subscribes reports whether the peer has subscribers, or has had some lately. An older release does not tell.
func (p *peer) subscribes() bool { return p.wants.has(subscribingNumber) || p.legacy }

// subscribing reports whether this server has subscribers, or has had some lately. The caller holds the lock.
func (b *Bus) subscribing() bool { return b.wants.has(subscribingNumber) }

// active reports whether this server has a role. The caller holds the lock.
func (b *Bus) active() bool { return b.subscribing() || time.Since(b.used) < linger }

// meetsAll reports whether this server contacts every server that it learns of. The caller holds the lock.
func (b *Bus) meetsAll() bool { return b.subscribing() || b.surveying }

// listen gives this server the role of one with subscribers. The caller holds the lock.
func (b *Bus) listen() {
	b.wanted = time.Now()
	if b.subscribing() {
		return
	}
	b.wants.change(subscribingNumber)
	b.version++
	b.company = 0 // the silence until now was no absence
	b.survey()
}

// survey begins to contact every server of the ring. The caller holds the lock.
func (b *Bus) survey() {
	b.surveying, b.surveyed = true, true
	b.refresh()
}

// refresh makes enter wait for new responses from the peers that matter to this server's role. The caller holds the lock.
func (b *Bus) refresh() {
	b.entered = false
	witnesses := b.witnesses(nil)
	for _, p := range b.peers {
		if b.meetsAll() || p.subscribes() || slices.Contains(witnesses, p) {
			b.consult(p)
		}
	}
}

// consult asks a peer, and sends it all messages until it has responded. The caller holds the lock.
func (b *Bus) consult(p *peer) {
	if !p.down {
		p.answered, p.ask, p.next = false, true, time.Now().Add(greetEvery)
		b.call(p)
	}
}

// enter prepares for a command: afterward, this server knows all reachable servers with subscribers. If it has
// subscribers itself, all reachable servers know it. enter leaves half of the command's time for the command itself.
//
// A new server's neighbors may be new too, so only a survey makes it certain. That is worth its cost for a client's
// command. It is not for keyspace notifications, which every server publishes, and which a join may lose.
func (b *Bus) enter(ctx context.Context, forClient bool) {
	if entered := b.use(forClient); entered {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, prompt/2)
	defer cancel()
	neighbors := b.around()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wake()
	b.approach(neighbors)
	if b.until(ctx, hasAnswered) {
		b.entered, b.surveying = true, false
	}
}

func hasAnswered(p *peer) bool { return p.answered }

// use records a command, and reports whether enter has nothing to wait for.
func (b *Bus) use(forClient bool) (entered bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	switch {
	case forClient && !b.surveyed && (b.joined.IsZero() || now.Sub(b.joined) < forgetAfter):
		b.survey()
	case !b.active():
		b.refresh()
	}
	b.used = now
	return b.entered
}

// approach records the neighbors, and contacts those that this server's role needs. The caller holds the lock.
func (b *Bus) approach(neighbors []string) {
	b.neighbors = neighbors
	if b.meetsAll() {
		b.meet(neighbors)
	}
	if b.active() {
		b.witnesses(nil)
	}
}

// wake starts run, unless it is running. The caller holds the lock.
func (b *Bus) wake() {
	if !b.awake && b.life.Err() == nil && b.setup.Process != nil {
		b.awake = true
		b.tasks.Go(b.run)
	}
}

// run keeps in touch with the peers, until this server has neither peers nor a role.
func (b *Bus) run() {
	for {
		awake := b.checkAll(b.around())
		b.reportGaps()
		if !awake || !b.pause() {
			return
		}
	}
}

// pause waits until the next look at the neighbors, and reports whether the Bus is still open.
func (b *Bus) pause() (open bool) { return pace.Pause(b.life, look, nil) }

// checkAll is one round of run. It reports whether another must follow.
func (b *Bus) checkAll(neighbors []string) (awake bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.subscribing() && len(b.times) == 0 && time.Since(b.wanted) > linger {
		b.wants.change(subscribingNumber)
		b.version++
	}
	b.forget(neighbors)
	b.approach(neighbors)
	b.surveying = b.surveying && !b.all(hasAnswered)
	var witnesses []*peer
	if b.active() {
		witnesses = b.witnesses(nil)
	}
	for _, p := range b.peers {
		b.check(p, slices.Contains(neighbors, p.addr), slices.Contains(witnesses, p))
	}
	b.awake = b.active() || len(b.peers) > 0
	return b.awake
}

// check calls a peer if that is due, and notices that it has been down for too long. The caller holds the lock.
func (b *Bus) check(p *peer, adjacent, witness bool) {
	retry := p.down && (len(p.posts) > 0 || len(p.announcements) > 0 || adjacent)
	suspect := p.adjacent && !adjacent // the ring may have noticed that it has crashed
	if p.adjacent = adjacent; adjacent {
		p.sighted = time.Now()
	}
	regular := witness || b.greets(p)
	if !regular {
		p.around = nil // it would name a dead server forever
		// This server does not watch the peer, so a failure that it finds later may be of any age. It must not pass for a
		// recent one, which the peer's neighbors report.
		p.lost = p.lost || !p.subscribes() && !p.calling && min(time.Since(p.contact), time.Since(p.sighted)) > lostAfter
	}
	if retry || suspect || regular && time.Now().After(p.next) {
		p.ask = true
		b.call(p)
	}
	due := !p.lost
	if !p.recheck.IsZero() && time.Now().After(p.recheck) {
		due, p.recheck = true, time.Time{}
	}
	if p.down && due && time.Since(p.failing) > lostAfter {
		b.lose(p)
	}
}

// greets reports whether this server calls a peer even without a message for it. The caller holds the lock.
func (b *Bus) greets(p *peer) bool {
	switch {
	case b.subscribing(), p.down:
		return true
	case p.told.has(subscribingNumber): // it has yet to learn that the last subscriber has gone
		return true
	case p.subscribes():
		return b.active() || time.Since(p.contact) > max(p.interval, greetEvery)+2*patience || p.skipped.common(&p.wants) != nil
	}
	return false
}

// interval returns the time between regular calls to a peer. The caller holds the lock.
func (b *Bus) interval() time.Duration {
	return greetEvery * time.Duration(max(manyProcesses, len(b.peers))) / manyProcesses
}

// around returns the addresses of this server's neighbors in the ring, the nearest first.
func (b *Bus) around() (addrs []string) {
	if b.setup.Process == nil {
		return nil
	}
	var byDistance [][]string
	for _, n := range b.setup.Process.Nodes() {
		view, err := b.setup.Process.Neighbors(n.ID)
		if err != nil {
			continue // it has no place yet
		}
		for i, r := range append([]ring.Ref{view.Pred}, view.Succs...) {
			if i == len(byDistance) {
				byDistance = append(byDistance, nil)
			}
			byDistance[i] = append(byDistance[i], r.Addr)
		}
	}
	seen := map[string]bool{"": true, b.setup.Addr: true}
	for _, addr := range slices.Concat(byDistance...) {
		if !seen[addr] {
			seen[addr], addrs = true, append(addrs, addr)
		}
	}
	return addrs
}

// meet contacts those of the servers that are new. The caller holds the lock.
func (b *Bus) meet(addrs []string) {
	for _, addr := range addrs {
		if addr != b.setup.Addr {
			b.peerAt(addr)
		}
	}
}

// meetSubscribers contacts the servers that have subscribers according to a third one. The caller holds the lock.
func (b *Bus) meetSubscribers(addrs []string) {
	b.meet(addrs)
	for _, addr := range addrs {
		if p := b.peers[addr]; p != nil && p.answered && !p.subscribes() {
			b.consult(p)
		}
	}
}

// peerAt returns the peer at another server's address, and calls it if it is new. The caller holds the lock.
func (b *Bus) peerAt(addr string) *peer {
	p := b.peers[addr]
	if p == nil {
		p = b.addPeer(addr)
		b.consult(p)
	}
	return p
}

// addPeer returns a new peer, without calling it. The caller holds the lock.
func (b *Bus) addPeer(addr string) *peer {
	p := &peer{
		addr: addr, answered: true, adjacent: slices.Contains(b.neighbors, addr),
		source: b.forgotten[addr], unsure: make(map[uint32]bool), announcements: make(map[route]*wants),
	}
	b.peers[addr] = p
	delete(b.forgotten, addr)
	b.openSession(p)
	b.wake()
	return p
}

// openSession assumes that the peer has received none of the messages so far. The caller holds the lock.
func (b *Bus) openSession(p *peer) {
	b.turn++
	p.session, p.skipped = b.turn, b.published.clone()
}

// forget gives up the silent peers that this server does not need, and those that have failed and that no other names
// any longer. The caller holds the lock.
func (b *Bus) forget(neighbors []string) {
	if b.absent() { // noticeAbsence needs them
		return
	}
	named := make(map[string]bool)
	for _, addr := range neighbors {
		named[addr] = true
	}
	for _, p := range b.peers {
		for _, addr := range p.around {
			named[addr] = named[addr] || !p.down
		}
	}
	for addr, p := range b.peers {
		switch {
		case p.calling || time.Since(p.contact) <= forgetAfter:
		case p.down && p.lost && !named[addr]:
			b.remember(p)
			delete(b.peers, addr)
			b.heed()
		case p.version > 0 && p.announced == nil && (!p.witness || !p.adjacent) && !b.greets(p):
			delete(b.peers, addr)
		}
	}
}

// subscribers returns the addresses of the peers that have subscribers and seem to be up. The caller holds the lock.
func (b *Bus) subscribers() (addrs []string) {
	for addr, p := range b.peers {
		if !p.down && !p.stopped && p.subscribes() {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// introduce waits until this server is in a ring, and then asks its neighbors for the servers with subscribers. Until
// it knows one of those, it creates no keyspace notifications. It avoids Relay, which would make the servers of release
// 633a7a39 call each other for good.
func (b *Bus) introduce() {
	for !b.placed() || !b.askNeighbors() {
		if open := b.pause(); !open {
			return
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.joined = time.Now()
}

// placed reports whether all of this server's virtual nodes are in a ring.
func (b *Bus) placed() bool {
	return !slices.ContainsFunc(b.setup.Process.Nodes(), func(n ring.Ref) bool {
		_, err := b.setup.Process.Neighbors(n.ID)
		return err != nil
	})
}

// askNeighbors is one attempt of introduce. It returns false if there are neighbors, but none has responded.
func (b *Bus) askNeighbors() (done bool) {
	ctx, cancel := context.WithTimeout(b.life, patience)
	defer cancel()
	neighbors := b.around()
	q := &chordv1.SubscriptionsRequest{Newcomer: b.setup.Addr, Names: [][]byte{{}}} // without a name, it would get a list
	var responded atomic.Bool
	var calls sync.WaitGroup
	for _, addr := range neighbors[:min(len(neighbors), maxIntroductions)] {
		calls.Go(func() {
			if answer, err := b.setup.Peers.Subscriptions(ctx, addr, q); err == nil {
				responded.Store(true)
				b.mu.Lock()
				defer b.mu.Unlock()
				b.meetSubscribers(answer.GetSubscribers())
			}
		})
	}
	calls.Wait()
	return responded.Load() || len(neighbors) == 0
}

// welcome responds to introduce. If this server has published, the newcomer becomes its witness, because it may replace
// an earlier one.
func (b *Bus) welcome(addr string) *chordv1.SubscriptionsResponse {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p := b.peers[addr]; p != nil { // it has restarted
		p.ask = true
		b.call(p)
	}
	answer := &chordv1.SubscriptionsResponse{Subscribers: b.subscribers()}
	if b.subscribing() {
		answer.Subscribers = append(answer.Subscribers, b.setup.Addr)
	}
	if b.published != nil {
		b.queueAnnouncement(b.peerAt(addr), route{b.setup.Addr, b.process, anyone}, b.forAnyone(b.published.list()))
	}
	return answer
}
