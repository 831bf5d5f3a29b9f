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
	// greetEvery is how often a server calls a peer although it has no news, if it has up to manyProcesses peers. Servers
	// thus find each other again after a partition.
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

// Bus implements publish/subscribe on one server, and exchanges messages with the buses of the other servers. It asks
// its neighbors once which servers have subscribers, and otherwise stays idle until a client on any server uses a channel.
// A Bus is safe for concurrent use.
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
	peers   map[string]*peer
	turn    uint64 // of the latest call to any of them, who may remember it for longer than this process them
	wants   wants  // of the clients here, and of those who are about to subscribe
	times   map[uint32]int
	version uint64
	events  events
	heeded  atomic.Bool
	leaving bool // see leave

	// See contacts.go.
	neighbors []string  // the latest result of around
	joined    time.Time // when introduce ended
	used      time.Time // of the latest command or keyspace notification
	wanted    time.Time // of the latest start or end of a subscription
	awake     bool      // run is running
	entered   bool      // the peers that matter have responded since the latest refresh
	surveying bool      // it is contacting every server of the ring
	surveyed  bool      // it has done so before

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
	if s.Process != nil && s.Peers != nil {
		b.tasks.Go(b.introduce)
	}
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

// promptly returns the context of a command, which ends when that has waited for long enough.
func (b *Bus) promptly() (context.Context, context.CancelFunc) {
	return context.WithTimeout(b.life, prompt)
}

// until waits until b.all(holds) is true, or ctx ends. It reports whether it is. The caller holds the lock.
func (b *Bus) until(ctx context.Context, holds func(p *peer) bool) bool {
	return b.await(ctx, func() bool { return b.all(holds) })
}

// all reports whether something holds for all peers that are not down. The caller holds the lock.
func (b *Bus) all(holds func(p *peer) bool) bool {
	for _, p := range b.peers {
		if !p.down && !holds(p) {
			return false
		}
	}
	return true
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
