package channels

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/follow"
)

const (
	// patience is how long a call to another process may take. After that, no command waits for it until it responds.
	patience = 2 * time.Second
	// keepFor is how long messages are kept for a server that does not respond.
	keepFor = 10 * time.Second
	// forgetAfter is how long such a server is remembered at least. It must exceed keepFor, because a repeated call from
	// a forgotten server would be delivered again.
	forgetAfter = time.Minute
	// prompt is how long a command waits for other processes, whatever it asks them: less than any client waits for it.
	prompt = time.Second
	// look is how often a process looks who is next to it in the ring.
	look = time.Second
	// greetEvery is how often processes exchange what they know although there is no news, in a ring of up to
	// manyProcesses: so those find one another again that were parted.
	greetEvery    = 10 * time.Second
	manyProcesses = 50

	maxSubscribed = 64 << 20 // bytes of what the clients of a process have subscribed to
)

// Setup configures a [Bus] and connects it to its server. With the zero Setup, the Bus serves only local clients.
type Setup struct {
	Addr    string // the address at which other servers reach this server
	Process Process
	Peers   Peers
}

// Process is the interface to the local server. A [Bus] uses it to find the server's neighbors in the ring.
type Process interface {
	Nodes() []ring.Ref
	Neighbors(node ring.ID) (ring.View, error)
}

var _ Process = (*node.Process)(nil)

// Peers sends RPCs to other servers.
type Peers interface {
	Relay(ctx context.Context, addr string, request *chordv1.RelayRequest) (*chordv1.RelayResponse, error)
	Subscriptions(ctx context.Context, addr string, request *chordv1.SubscriptionsRequest) (*chordv1.SubscriptionsResponse, error)
}

// Bus implements publish/subscribe on one server, and exchanges messages with the buses of the other servers. It stays
// idle until a client on any server uses a channel. A Bus is safe for concurrent use.
type Bus struct {
	chordv1.UnimplementedChannelServiceServer
	setup   Setup
	process uint64 // another number at each start
	here    here
	listing sync.Mutex // held while names are fetched in parts, to limit the memory of concurrent listings

	feed     *follow.Server                  // nil without a server
	follower atomic.Pointer[follow.Follower] // see follow.Bus.Supersede

	life  context.Context
	end   context.CancelFunc
	tasks sync.WaitGroup

	mu      sync.Mutex
	news    sync.Cond // of peers
	awake   bool
	entered bool // all others have been asked what they want to hear
	peers   map[string]*peer
	turn    uint64 // of the latest call to any of them, who may remember it for longer than this process them
	wants   wants  // of the clients here, and of those who are about to subscribe
	times   map[uint32]int
	version uint64
	events  events
	heeded  atomic.Bool
	leaving bool // see leave

	// See gaps.go and witness.go.
	published *wants            // the numbers of all messages that were published here; may be nil
	orphaned  *wants            // the numbers that were announced here by processes that have restarted or are forgotten; may be nil
	witnessed map[string]*wants // the numbers that a witness has acknowledged, by target
	confirmed map[uint32]bool   // the wanted numbers for which a client has a confirmation
	gaps      *wants            // numbers whose subscribers are about to be disconnected; may be nil
	forgotten map[string]source // peers that became unreachable, by address
	contact   time.Time         // of the latest successful call with any peer
	company   int               // how many peers were up at that time
}

// New returns a Bus. The caller must close it.
func New(s Setup) *Bus {
	b := &Bus{
		setup: s, process: rand.Uint64(), peers: make(map[string]*peer), times: make(map[uint32]int), version: 1,
		witnessed: make(map[string]*wants), confirmed: make(map[uint32]bool), forgotten: make(map[string]source),
	}
	b.news.L = &b.mu
	b.life, b.end = context.WithCancel(context.Background())
	b.feed = b.newFeed()
	return b
}

// Close stops the Bus and waits for its goroutines. It first spends up to one second on delivering queued messages, and
// on informing the other servers. It does nothing if b is nil.
func (b *Bus) Close() {
	if b == nil {
		return
	}
	b.leave(b.life)
	b.mu.Lock()
	b.end()
	b.news.Broadcast()
	b.mu.Unlock()
	b.tasks.Wait()
}

// leave sends the remaining messages, and then informs each peer that there are no more. Otherwise the peers would take
// the stop for a crash, and disconnect subscribers.
func (b *Bus) leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, prompt)
	defer cancel()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.leaving || !b.await(ctx, func() bool { return !b.events.telling }) {
		return
	}
	b.leaving = true
	var called []*peer
	for _, p := range b.peers {
		if !p.stopped && !p.lost {
			p.tell, called = true, append(called, p)
			b.call(p)
		}
	}
	b.await(ctx, func() bool { return !slices.ContainsFunc(called, func(p *peer) bool { return p.calling }) })
}

// wake begins to look for others. The caller holds the lock.
func (b *Bus) wake() {
	if !b.awake && b.life.Err() == nil && b.setup.Process != nil {
		b.awake = true
		b.tasks.Go(b.run)
	}
}

// run keeps in touch with the others.
func (b *Bus) run() {
	for {
		next := b.around()
		b.mu.Lock()
		b.forget(next)
		b.meet(next)
		for _, p := range b.peers {
			b.check(p, slices.Contains(next, p.addr))
		}
		b.mu.Unlock()
		b.reportGaps()
		select {
		case <-time.After(look):
		case <-b.life.Done():
			return
		}
	}
}

// check calls a peer if that is due, and notices that it has been down for too long. The caller holds the lock.
func (b *Bus) check(p *peer, adjacent bool) {
	retry := p.down && (len(p.posts) > 0 || len(p.announcements) > 0 || adjacent)
	suspect := p.adjacent && !adjacent && p.published != nil // the ring may have noticed that a publisher has crashed
	p.adjacent = adjacent
	if retry || suspect || time.Now().After(p.next) {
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

// around returns the addresses of the processes next to this one in the ring.
func (b *Bus) around() (addrs []string) {
	if b.setup.Process == nil {
		return nil
	}
	for _, n := range b.setup.Process.Nodes() {
		view, err := b.setup.Process.Neighbors(n.ID)
		if err != nil {
			continue // it has no place yet
		}
		for _, r := range append(view.Succs, view.Pred) {
			if r.Addr != "" && r.Addr != b.setup.Addr {
				addrs = append(addrs, r.Addr)
			}
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// meet gets in touch with processes that are new. The caller holds the lock.
func (b *Bus) meet(addrs []string) {
	for _, addr := range addrs {
		if addr != b.setup.Addr {
			b.peerAt(addr)
		}
	}
}

// peerAt returns the peer at another server's address, and calls it if it is new. The caller holds the lock.
func (b *Bus) peerAt(addr string) *peer {
	p := b.peers[addr]
	if p == nil {
		p = &peer{addr: addr, ask: true, source: b.forgotten[addr], unsure: make(map[uint32]bool), announcements: make(map[route]*wants)}
		b.peers[addr] = p
		delete(b.forgotten, addr)
		b.openSession(p)
		b.call(p)
	}
	return p
}

// openSession assumes that the peer has received none of the messages so far. The caller holds the lock.
func (b *Bus) openSession(p *peer) {
	b.turn++
	p.session, p.skipped = b.turn, b.published.clone()
	b.passOnAnnounced(p)
}

// forget gives up the processes that do not answer and that nobody knows any more who does. The caller holds the lock.
func (b *Bus) forget(next []string) {
	if b.absent() { // noticeAbsence needs them
		return
	}
	named := make(map[string]bool)
	for _, addr := range next {
		named[addr] = true
	}
	for _, p := range b.peers {
		for _, addr := range p.around {
			named[addr] = named[addr] || !p.down
		}
	}
	for addr, p := range b.peers {
		if p.down && p.lost && !p.calling && !named[addr] && time.Since(p.contact) > forgetAfter {
			b.remember(p)
			delete(b.peers, addr)
			b.heed()
		}
	}
}

// promptly returns the context of a command, which ends when that has waited for long enough.
func (b *Bus) promptly() (context.Context, context.CancelFunc) {
	return context.WithTimeout(b.life, prompt)
}

// enter sees to it that the process knows what is wanted anywhere, and that everybody knows it. Those next to it name
// others, and so on: who is in the ring before is found, and who comes later finds this one. ctx is that of a command,
// which has half of its time left for what it is about.
func (b *Bus) enter(ctx context.Context) {
	b.mu.Lock()
	entered := b.entered
	b.mu.Unlock()
	if entered {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, prompt/2)
	defer cancel()
	next := b.around()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wake()
	b.meet(next)
	if b.until(ctx, func(p *peer) bool { return p.answered }) {
		b.entered = true
	}
}

// until waits until something holds for all processes that answer, or ctx ends. It reports whether it does. The caller
// holds the lock.
func (b *Bus) until(ctx context.Context, holds func(p *peer) bool) bool {
	return b.await(ctx, func() bool {
		for _, p := range b.peers {
			if !p.down && !holds(p) {
				return false
			}
		}
		return true
	})
}

// await waits until done returns true or ctx ends, and returns the last result of done. The caller holds the lock.
func (b *Bus) await(ctx context.Context, done func() bool) bool {
	defer context.AfterFunc(ctx, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.news.Broadcast()
	})()
	for {
		if ok := done(); ok || ctx.Err() != nil {
			return ok
		}
		b.news.Wait()
	}
}
