package gossip

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// maxDispatchers limits the event callbacks that run concurrently.
	maxDispatchers = 32
	// maxMembers bounds how many members there can be, because whoever knows the cluster's label can invent any number.
	// Gossip among more would be too slow to be of use.
	maxMembers = 1 << 15
)

// watch is what memberlist reports to: it keeps the list of the members that are alive, and tells Events about changes.
// memberlist calls it with its lock held, so it calls nobody itself; a goroutine a member does, one at a time for each,
// and only what is newest.
type watch struct {
	self   string // the own name
	events Events
	most   int // how many may be alive: maxMembers
	counts Counts
	ctx    context.Context // of the events
	tasks  sync.WaitGroup

	leaveNotices memberlist.TransmitLimitedQueue // waiting to be gossiped on

	mu          sync.Mutex
	meta        []byte               // of the own process
	alive       map[string]presence  // by name, the own one too
	departures  map[string]departure // of members that have said that they stop
	changes     map[string]change    // not dispatched yet
	dispatching map[string]bool      // members whose callback is running
	closed      bool
}

// presence is a member that is alive, and where it gossips.
type presence struct {
	Member
	at        memberlist.Address
	inherited bool // only a replaced memberlist has reported it
}

// Counts holds counters of membership events.
type Counts struct {
	Joined, Changed, Dead, Left atomic.Uint64 // events about other members
	Conflicts                   atomic.Uint64 // times that two addresses claimed the same server ID
}

// change is the newest that is known of a member.
type change struct {
	member Member
	// state is the liveness of a member.
	state state
}

// state is what has become of a member.
type state uint8

const (
	alive state = iota
	dead
	left // it has said itself that it stops
)

var (
	_ memberlist.Delegate         = (*watch)(nil)
	_ memberlist.EventDelegate    = (*watch)(nil)
	_ memberlist.AliveDelegate    = (*watch)(nil)
	_ memberlist.ConflictDelegate = (*watch)(nil)
	_ memberlist.PingDelegate     = (*watch)(nil)
)

// newWatch returns a watch that retransmits leave notices as Config.Retransmit specifies.
func newWatch(ctx context.Context, self Member, meta []byte, retransmit int, events Events) *watch {
	w := &watch{
		self: self.name(), meta: meta, events: events, most: maxMembers, ctx: ctx,
		alive: map[string]presence{}, departures: map[string]departure{}, changes: map[string]change{}, dispatching: map[string]bool{},
	}
	w.leaveNotices = memberlist.TransmitLimitedQueue{RetransmitMult: retransmit, NumNodes: func() int { return len(w.members()) }}
	return w
}

// NotifyAlive implements memberlist.AliveDelegate: who does not say who it is, as it should, is no member, nor is one
// too many.
func (w *watch) NotifyAlive(n *memberlist.Node) error {
	m, err := memberOf(n)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.alive[m.name()]; !known && len(w.alive) >= w.most {
		return fmt.Errorf("cannot add %s, because gossip has reached its limit of %d members", m.name(), w.most)
	}
	return nil
}

// NotifyJoin implements memberlist.EventDelegate.
func (w *watch) NotifyJoin(n *memberlist.Node) { w.appear(n, &w.counts.Joined) }

// NotifyUpdate implements memberlist.EventDelegate.
func (w *watch) NotifyUpdate(n *memberlist.Node) { w.appear(n, &w.counts.Changed) }

// NotifyLeave implements memberlist.EventDelegate. It does not tell the dead from those that have left; those are gone
// before, by what they said.
func (w *watch) NotifyLeave(n *memberlist.Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m, known := w.alive[n.Name]; known {
		delete(w.alive, n.Name)
		w.changed(change{m.Member, dead}, &w.counts.Dead)
	}
}

// NotifyConflict implements memberlist.ConflictDelegate. It is how a process that came back under another address looks
// until its old self is known to be dead, and what a copied data directory looks like for ever.
func (w *watch) NotifyConflict(existing, other *memberlist.Node) {
	w.counts.Conflicts.Add(1)
}

// NotifyPingComplete implements memberlist.PingDelegate: a probe was answered, by the member itself. It tells with mu
// held, so that nobody is told after close.
func (w *watch) NotifyPingComplete(n *memberlist.Node, rtt time.Duration, payload []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m, err := memberOf(n); err == nil && w.contradicts(m) {
		delete(w.departures, n.Name)
		w.enter(n, m, &w.counts.Joined)
	}
	if m, known := w.alive[n.Name]; known && !w.closed && w.events.Probed != nil {
		w.events.Probed(m.Member, rtt, readCoordinate(payload))
	}
}

// AckPayload implements memberlist.PingDelegate: with the answer to a probe goes where the process is.
func (w *watch) AckPayload() []byte {
	if w.events.Place == nil {
		return nil
	}
	return appendCoordinate(nil, w.events.Place())
}

// appear takes in what a member says that is alive by what memberlist hears: that it stops, maybe.
func (w *watch) appear(n *memberlist.Node, count *atomic.Uint64) {
	m, err := memberOf(n)
	if err != nil {
		return // NotifyAlive has let nobody in who is not as he should be
	}
	if m.Stops {
		w.depart(m)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stale(m) {
		w.enter(n, m, count)
	}
}

// enter notes that a member is alive; the caller holds mu.
func (w *watch) enter(n *memberlist.Node, m Member, count *atomic.Uint64) {
	w.alive[n.Name] = presence{Member: m, at: n.FullAddress()}
	w.changed(change{m, alive}, count)
}

// inherit marks all members as unknown to the memberlist that is about to start.
func (w *watch) inherit() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, m := range w.alive {
		m.inherited = true
		w.alive[name] = m
	}
}

// dropInherited reports the members as dead that the current memberlist has not found, and therefore does not probe.
func (w *watch) dropInherited() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, m := range w.alive {
		if m.inherited {
			delete(w.alive, name)
			w.changed(change{m.Member, dead}, &w.counts.Dead)
		}
	}
}

// changed counts a change and has Events told; the caller holds mu.
func (w *watch) changed(c change, count *atomic.Uint64) {
	name := c.member.name()
	if name == w.self || w.closed {
		return
	}
	count.Add(1)
	w.changes[name] = c
	w.dispatch()
}

// dispatch starts goroutines for pending changes, up to the limit. The caller holds mu.
func (w *watch) dispatch() {
	for name, c := range w.changes {
		if len(w.dispatching) >= maxDispatchers {
			return
		}
		if w.dispatching[name] {
			continue
		}
		delete(w.changes, name)
		w.dispatching[name] = true
		w.tasks.Go(func() {
			w.report(c)
			w.done(name)
		})
	}
}

func (w *watch) done(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.dispatching, name)
	if !w.closed {
		w.dispatch()
	}
}

func (w *watch) report(c change) {
	if dispatch := [...]func(context.Context, Member){alive: w.events.Alive, dead: w.events.Dead, left: w.events.Left}[c.state]; dispatch != nil {
		dispatch(w.ctx, c.member)
	}
}

// close ends the telling; it returns when nobody is being told.
func (w *watch) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.tasks.Wait()
}

// members returns who is alive, by process id.
func (w *watch) members() []Member {
	w.mu.Lock()
	defer w.mu.Unlock()
	members := make([]Member, 0, len(w.alive))
	for _, name := range slices.Sorted(maps.Keys(w.alive)) {
		members = append(members, w.alive[name].Member)
	}
	return members
}

// address returns that of a member that is alive, or its name.
func (w *watch) address(name string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m, ok := w.alive[name]; ok {
		return m.Addr
	}
	return name
}

// others returns where the other members gossip that are alive.
func (w *watch) others() []memberlist.Address {
	w.mu.Lock()
	defer w.mu.Unlock()
	var addrs []memberlist.Address
	for name, m := range w.alive {
		if name != w.self {
			addrs = append(addrs, m.at)
		}
	}
	return addrs
}

// setMeta changes the metadata that memberlist will read next.
func (w *watch) setMeta(meta []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.meta = meta
}

// NodeMeta implements memberlist.Delegate.
func (w *watch) NodeMeta(limit int) []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.meta) > limit {
		panic(fmt.Sprintf("gossip: %d bytes of metadata exceed memberlist's limit of %d", len(w.meta), limit)) // the limits of Member allow fewer
	}
	return w.meta
}

// LocalState implements memberlist.Delegate: with the members goes where they are.
func (w *watch) LocalState(join bool) []byte {
	if w.events.Sightings == nil {
		return nil
	}
	return appendSightings(nil, w.events.Sightings(join))
}

// MergeRemoteState implements memberlist.Delegate.
func (w *watch) MergeRemoteState(state []byte, _ bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed && w.events.Sighted != nil {
		w.events.Sighted(readSightings(state))
	}
}
