package channels

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

var _ chordv1.ChannelServiceServer = (*Bus)(nil)

var errLate = errors.New("the request arrived out of order, after a newer one from the same server")

// relaySlice is how long a Relay keeps delivering messages. With many subscribers, a whole request can take so long that
// the caller would consider this server down, and could not announce its own subscriptions in time.
const relaySlice = 100 * time.Millisecond

// Relay implements ChannelService. It records the subscriptions of the calling server, and delivers the messages in the
// request to local subscribers. A repetition of the latest request gets the same response, and delivers nothing.
func (b *Bus) Relay(_ context.Context, q *chordv1.RelayRequest) (*chordv1.RelayResponse, error) {
	p, err := b.caller(q.GetAddr())
	if err != nil {
		return nil, err
	}
	p.inbox.Lock()
	defer p.inbox.Unlock()
	if last := p.last; last.response != nil && last.process == q.GetProcess() && last.turn == q.GetTurn() {
		return last.response, nil
	}
	answer, err := b.take(p, q)
	if err != nil {
		return nil, err
	}
	if q.GetAsk() {
		answer.Around = append(answer.Around, b.around()...)
	}
	publications := q.GetPublications()
	// The earlier process may have delivered them to clients that have reconnected since.
	if q.GetCallee() != 0 && q.GetCallee() != b.process {
		b.skip(p, publications)
		publications = nil
	}
	b.reportGaps()
	began, topics := time.Now(), make(burst)
	defer b.here.endBurst(topics)
	for i, m := range publications {
		if i > 0 && q.GetDivisible() && time.Since(began) > relaySlice {
			break
		}
		told := &Message{Channel: m.GetChannel(), Text: m.GetMessage(), Shard: m.GetShard(), Audience: Audience(m.GetAudience())}
		receivers := b.deliver(p.addr, told, topics)
		answer.Receivers = append(answer.Receivers, uint32(receivers))
		if receivers == 0 {
			b.unwanted(p, told)
		}
	}
	b.notePublisher(p, publications[:len(answer.Receivers)])
	p.last = relayed{process: q.GetProcess(), turn: q.GetTurn(), response: answer}
	return answer, nil
}

// caller returns who calls from an address.
func (b *Bus) caller(addr string) (*peer, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.life.Err() != nil || addr == "" || addr == b.setup.Addr {
		return nil, node.ErrNotReady
	}
	if b.peers[addr] == nil && !b.subscribing() {
		return b.addPeer(addr), nil
	}
	return b.peerAt(addr), nil
}

// take takes in what a process wants, and says what is wanted here if it asks.
func (b *Bus) take(p *peer, q *chordv1.RelayRequest) (*chordv1.RelayResponse, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p.process == q.GetProcess() && q.GetTurn() <= p.turn {
		return nil, errLate
	}
	// A request from before a restart must not look like another restart. A response tells which process is running.
	if p.previous != 0 && p.previous == q.GetProcess() {
		p.ask = true
		b.call(p)
		return nil, errLate
	}
	defer b.heed()
	b.identify(p, q.GetProcess(), q.GetSession())
	p.turn, p.outdated, p.stopped = q.GetTurn(), !q.GetDivisible(), p.stopped || q.GetLeaving()
	p.interval = time.Duration(q.GetIntervalMs()) * time.Millisecond
	if p.legacy { // it names no servers with subscribers, so this server has to know all
		b.listen()
	}
	understood := b.hear(p, q.GetWants())
	answer := &chordv1.RelayResponse{
		Unaware: !understood, Process: b.process, Session: p.session,
		Skipped:   append(p.skipped.among(q.GetUnsure()), p.inherited.list()...),
		Published: b.published.among(q.GetWants().GetChanged()),
	}
	b.gaps = b.gaps.with(q.GetMissed()...)
	b.checkSkipped(p, q.GetSkipped())
	for _, a := range q.GetAnnouncements() {
		b.takeAnnouncement(p, a)
	}
	if p.down && !p.stopped { // it is there, after all
		p.down, p.pause, p.ask = false, 0, true
	}
	if p.ask || len(p.unsure) > 0 || p.inherited != nil || b.leaving {
		b.call(p)
	}
	if q.GetAsk() && q.GetUnaware() { // the caller is new to this server
		answer.Around = b.presumedUp()
	}
	if q.GetAsk() && !p.subscribes() {
		answer.Subscribers = b.subscribers()
	}
	if q.GetUnaware() {
		answer.Wants = &chordv1.Wants{Until: b.version, Changed: b.wants.list()}
	}
	return answer, nil
}

// unwanted has a process told that nobody here wants to hear a message any more, if it does not know.
func (b *Bus) unwanted(p *peer, m *Message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.wants.any(numbersOf(m)) {
		p.tell = true
		b.call(p)
	}
}

// Subscriptions implements ChannelService. If the request names topics, the response has the number of local
// subscribers of each topic. Otherwise the response lists the topics that have local subscribers.
func (b *Bus) Subscriptions(_ context.Context, q *chordv1.SubscriptionsRequest) (*chordv1.SubscriptionsResponse, error) {
	kind := Kind(q.GetKind())
	if kind > Shard {
		return nil, node.ErrInvalid
	}
	if addr := q.GetNewcomer(); addr != "" && addr != b.setup.Addr {
		return b.welcome(addr), nil
	}
	if len(q.GetNames()) == 0 {
		return b.listNames(q), nil
	}
	answer := new(chordv1.SubscriptionsResponse)
	for _, name := range q.GetNames() {
		answer.Clients = append(answer.Clients, uint32(b.here.clients(Topic{kind, string(name)})))
	}
	return answer, nil
}

// Clients returns the number of subscribers of each topic, across all reachable servers.
func (b *Bus) Clients(kind Kind, names [][]byte) []int {
	clients := b.LocalClients(kind, names)
	if len(names) == 0 {
		return clients
	}
	_, answers := b.askOthers(&chordv1.SubscriptionsRequest{Kind: uint32(kind), Names: names})
	for _, a := range answers {
		for i, n := range a.GetClients()[:min(len(a.GetClients()), len(names))] {
			clients[i] += int(n)
		}
	}
	return clients
}

// askOthers asks the other servers that have subscribers. A server that does not respond has a nil answer.
func (b *Bus) askOthers(q *chordv1.SubscriptionsRequest) (addrs []string, answers []*chordv1.SubscriptionsResponse) {
	ctx, cancel := b.promptly()
	defer cancel()
	b.enter(ctx, true)
	b.mu.Lock()
	addrs = b.subscribers()
	b.mu.Unlock()
	answers = make([]*chordv1.SubscriptionsResponse, len(addrs))
	var calls sync.WaitGroup
	for i, addr := range addrs {
		calls.Go(func() { answers[i], _ = b.setup.Peers.Subscriptions(ctx, addr, q) }) // nothing from who does not answer
	}
	calls.Wait()
	return addrs, answers
}

// LocalCount returns the number of topics of the given kind that have a subscriber on this server.
func (b *Bus) LocalCount(kind Kind) int {
	b.here.mu.RLock()
	defer b.here.mu.RUnlock()
	return len(b.here.topics[kind])
}

// LocalClients is like [Bus.Clients], but counts only this server's subscribers.
func (b *Bus) LocalClients(kind Kind, names [][]byte) []int {
	clients := make([]int, len(names))
	for i, name := range names {
		clients[i] = b.here.clients(Topic{kind, string(name)})
	}
	return clients
}
