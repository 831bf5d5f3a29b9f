package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// epoch is what a right clock shows at virtual time 0: the year in which Chord was published.
var epoch = time.Date(2001, time.August, 27, 0, 0, 0, 0, time.UTC)

// World is one simulation: a set of hosts, the network between them, an event queue and a virtual clock.
type World struct {
	options Options
	now     time.Duration
	net     Net
	gossip  gossiping
	cluster node.ClusterID // zero before there has been a ring
	hosts   []*Host
	clocks  *peerClocks // nil unless peers compare their clocks
	wired   Rand
	unheard node.Events // what processes are told to tell where nobody listens: nothing

	queue   queue
	tickets tickets
	calls   calls
	tasks   []*task // all
	idle    []*task // without a job
	current *task   // nil: the event loop itself
	serving *call   // whose handler runs in the event loop
	choice  choice

	sum        checksum
	stats      Stats
	callbacks  callbackCounts
	heldEvents int // of paused processes
	running    int // processes
	busy       bool
	err        error

	losses []*possibleLoss // the forced elections of peers
}

// New returns a world at time 0 with no hosts. The caller must call Close.
func New(o Options) (*World, error) {
	if err := o.Validate(); err != nil {
		return nil, fmt.Errorf("simulation options: %w", err)
	}
	w := &World{options: o, wired: stream(o.Seed, "wire", 0)}
	w.net.init(w)
	w.gossip.init(w)
	w.inherit(o.spare)
	return w, nil
}

// Close stops all tasks. If the world has failed, Close returns that error. The returned error also includes a
// *StuckError for each task that was blocked forever.
func (w *World) Close() error {
	failed := w.err
	stuck := w.endTasks()
	w.err = errClosed
	if failed == errClosed {
		return nil
	}
	return errors.Join(failed, stuck)
}

var errClosed = errors.New("sim: the simulation has been closed")

// AddHost adds a machine that does not run a server yet.
func (w *World) AddHost() *Host {
	h := &Host{}
	h.init(w, len(w.hosts), addrOf(len(w.hosts)))
	w.hosts = append(w.hosts, h)
	return h
}

// addHosts adds many at once, in one piece of memory.
func (w *World) addHosts(n int) []*Host {
	var addrs []byte
	for i := range n {
		addrs = strconv.AppendInt(append(addrs, 'n'), int64(len(w.hosts)+i), 10)
	}
	text := string(addrs)
	hosts := make([]Host, n)
	first := len(w.hosts)
	for i := range hosts {
		length := len("n") + len(strconv.Itoa(first+i))
		hosts[i].init(w, first+i, text[:length])
		text = text[length:]
		w.hosts = append(w.hosts, &hosts[i])
	}
	return w.hosts[first:]
}

// timersPerNode is how many timers a node at rest has, some of them those of its process. It is for making room, no
// more.
const timersPerNode = 5

// Bootstrap adds n hosts and starts a server on each. The servers start as one ring in which every node already has the
// correct predecessor and the correct successor list. Host numbers are unrelated to ring order.
func (w *World) Bootstrap(n int) error { return w.bootstrap(w.addHosts(n)) }

func (w *World) bootstrap(hosts []*Host) error {
	hosts = slices.Clone(hosts)
	refs := make([]ring.Ref, 0, len(hosts)*w.options.VNodes)
	first := make([]ring.ID, len(w.hosts)) // of each host's nodes, by the host's number
	for _, h := range hosts {
		own := h.Identity().Refs(h.addr)
		first[h.number] = own[0].ID
		refs = append(refs, own...)
	}
	members, err := node.NewMembership(refs)
	if err != nil {
		return err
	}
	// In the order of the ring: those that talk to each other lie next to each other in memory.
	slices.SortFunc(hosts, func(a, b *Host) int { return first[a.number].Compare(first[b.number]) })
	w.queue.heap = slices.Grow(w.queue.heap, timersPerNode*len(refs))
	w.tickets.all = slices.Grow(w.tickets.all, timersPerNode*len(refs))
	for _, h := range hosts {
		if err := h.start().Bootstrap(members); err != nil {
			return err
		}
		h.founder = true
	}
	w.cluster = node.ClusterID{1}
	w.gossip.begin(hosts)
	return nil
}

// Acquaint preloads all servers with the round-trip times that they would otherwise measure over time; see
// node.Process.Acquaint. Acquaint has two preconditions: every node's predecessor and successor list must be correct,
// and the latency model must be deterministic.
func (w *World) Acquaint() error {
	var refs []ring.Ref
	for _, h := range w.hosts {
		refs = append(refs, h.process.Nodes()...)
	}
	members, err := node.NewMembership(refs)
	if err != nil {
		return err
	}
	for _, h := range w.hosts {
		h.process.Acquaint(members, func(to ring.Ref) time.Duration {
			number, _ := numberOf(to.Addr)
			here, there := int(h.number), int(number)
			return w.options.Latency.OneWay(here, there, nil) + w.options.Latency.OneWay(there, here, nil)
		})
	}
	return nil
}

// Host returns a host by its number.
func (w *World) Host(number int) *Host { return w.hosts[number] }

// Hosts returns all hosts by number. The caller must not change the slice.
func (w *World) Hosts() []*Host { return w.hosts }

// Net returns the network.
func (w *World) Net() *Net { return &w.net }

// Now returns the virtual time since the world was created.
func (w *World) Now() time.Duration { return w.now }

// Seed returns Options.Seed.
func (w *World) Seed() uint64 { return w.options.Seed }

// Rand returns a new random stream for the code that drives the world. The stream is derived from the world's seed and
// the argument, which is an arbitrary label; see NewRand. The stream is independent of the simulator's own streams.
func (w *World) Rand(purpose string) *Rand { return NewRand(w.options.Seed, "harness "+purpose, 0) }

// Checksum returns the checksum of all steps so far.
func (w *World) Checksum() uint64 { return uint64(w.sum) }

// Go starts f as a harness task. A harness task runs inside the simulation but belongs to no server, and may block in
// virtual time.
func (w *World) Go(f func()) { w.schedule(nil, StepTask, 0, f) }

// At starts f as a harness task (see [World.Go]) at virtual time t, or immediately if t has passed. The returned
// function cancels the task if it has not started.
func (w *World) At(t time.Duration, f func()) (stop func()) {
	return w.stopper(w.schedule(nil, StepTimer, t-w.now, f))
}

// inHarness panics unless the current task is one of the harness.
func (w *World) inHarness(what string) {
	if w.current == nil || w.current.host != nil {
		panic("sim: " + what + " must be called from a task started by World.Go, World.At or World.Exec")
	}
}

// Sleep blocks the calling task for the virtual duration d. Call it only from a harness task; see [World.Go].
func (w *World) Sleep(d time.Duration) {
	w.inHarness("World.Sleep")
	w.wakeAt(w.now+max(d, 0), w.current)
	w.park("World.Sleep")
}

// WaitFor blocks the calling harness task (see [World.Go]) until cond returns true or the timeout expires. It reports
// whether cond returned true. WaitFor calls cond immediately and then once per interval.
func (w *World) WaitFor(cond func() bool, interval, timeout time.Duration) bool {
	for end := w.now + timeout; ; w.Sleep(min(interval, end-w.now)) {
		if cond() {
			return true
		}
		if w.now >= end {
			return false
		}
	}
}

// Gather runs f(0) to f(n-1) as concurrent harness tasks (see [World.Go]), and blocks until all of them have returned.
// The caller must be a harness task too.
func (w *World) Gather(n int, f func(i int)) {
	w.inHarness("World.Gather")
	w.gather(nil, n, func(i int) error {
		f(i)
		return nil
	}, nil, func(int, error) bool { return false })
}

// WithTimeout returns a context that expires after the virtual duration d. The context's Done method panics, because a
// channel cannot be waited on in virtual time. Poll the Err method instead.
func (w *World) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return w.withTimeout(ctx, d)
}
