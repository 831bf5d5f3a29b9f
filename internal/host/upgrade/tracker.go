package upgrade

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/node"
)

// Ring is a server's access to its ring.
type Ring interface {
	// Greet performs a handshake with each address.
	Greet(ctx context.Context, addrs []string) []node.Greeting
	// Known returns the addresses of some other servers.
	Known() []string
	// Surveys reports whether this server should call Members, or wait for another server's result.
	Surveys() bool
	// Members returns the addresses of all other servers, including replicas that are down. It is expensive.
	Members(ctx context.Context) ([]string, error)
	// Backoff returns how much longer the Tracker should wait between checks, because the ring is overloaded.
	Backoff() time.Duration
	// Changed is called when the State has changed. It should save the State for the next run.
	Changed(State)
	// Stepped durably saves a step of the switch between data formats, before the Tracker acts on it.
	Stepped(dataformat.Step) error
	// Drain has the local store's records of a format converted to the previous one. It reports whether it found none,
	// or why it cannot convert them.
	Drain(ctx context.Context, format int) (clean bool, refusal string)
	// Limits returns the server's size limits.
	Limits() dataformat.Limits
}

// State is what a server remembers across restarts.
type State struct {
	Complete bool     `json:"complete"`
	Old      []Server `json:"old,omitempty"` // sorted by address
}

// Server identifies an old server.
type Server struct {
	Addr string `json:"addr"`
	ID   string `json:"id"`
}

// Tracker follows the releases of a ring's servers. It is safe for concurrent use, except that calls of Check and Run
// must not overlap.
type Tracker struct {
	ring  Ring
	state atomic.Pointer[State] // immutable
	wake  chan struct{}

	surveyAt time.Time // the earliest time of the next survey

	step    atomic.Uint64 // a dataformat.Step
	drained atomic.Uint64 // the latest step in which Ring.Drain found nothing
	stepped chan struct{} // signals a new step to drain
	saving  sync.Mutex    // held while a step is saved

	holds     bool            // HoldUpgrade was called
	firstStep dataformat.Step // the step at that time

	limits  dataformat.Limits
	refusal atomic.Pointer[refusal] // the latest; nil if there has been none

	countedStep dataformat.Step // the step of the latest count
	recountAt   time.Time       // when that count is repeated, even if servers still lag

	mu    sync.Mutex
	peers map[string]*peer // by address
}

// release is what is known about the software at an address.
type release uint8

const (
	unknown release = iota
	old
	current
)

// peer is the server at one address.
type peer struct {
	id      string
	release release
	hinted  bool      // it may have changed since the last handshake
	asked   time.Time // the start of the last handshake
	silent  time.Time // the start of the first handshake that failed; zero if the last one succeeded

	// The switch between data formats, as of the last handshake that succeeded.
	format      int
	step        dataformat.Step
	drained     bool
	olderMember bool // it was a member and could not read the current format, so it counts even while the ring has dropped it
	counted     bool // it was a member at the latest count
}

// forgetAfter is how long a server must be down before it no longer delays the upgrade. Without a limit, a machine that
// is lost during the upgrade would delay it forever.
const forgetAfter = time.Hour

// gone reports whether the server has been down for too long to count.
func (p *peer) gone() bool { return !p.silent.IsZero() && time.Since(p.silent) >= forgetAfter }

// unknownFor is how long an upgraded ring tracks a server whose address the ring protocol does not remember. If such a
// server returns, it becomes some server's neighbor, which causes a hint.
const unknownFor = 2 * time.Minute

// obsolete reports whether an upgraded ring can forget the server. known is true if Ring.Known lists its address.
func (p *peer) obsolete(known bool) bool {
	stale := !known && !p.olderMember && time.Since(cmp.Or(p.silent, p.asked)) >= unknownFor
	return !p.hinted && (stale || p.gone())
}

// New returns a Tracker that starts from the given State and step.
func New(ring Ring, from State, step dataformat.Step) *Tracker {
	t := &Tracker{ring: ring, limits: ring.Limits(), wake: make(chan struct{}, 1), stepped: make(chan struct{}, 1), peers: make(map[string]*peer)}
	t.step.Store(uint64(step))
	for _, s := range from.Old {
		t.peers[s.Addr] = &peer{id: s.ID, release: old, hinted: true}
	}
	t.state.Store(&from)
	return t
}

// Complete reports whether every server of the ring is upgraded. It never blocks.
func (t *Tracker) Complete() bool { return t.state.Load().Complete }

// Outdated reports whether the server at addr is known to be old. It never blocks.
func (t *Tracker) Outdated(addr string) bool {
	_, found := slices.BinarySearchFunc(t.state.Load().Old, addr, func(s Server, addr string) int { return strings.Compare(s.Addr, addr) })
	return found
}

// OldAddrs returns the addresses of the servers that are known to be old, in sorted order. It never blocks.
func (t *Tracker) OldAddrs() (addrs []string) {
	for _, s := range t.state.Load().Old {
		addrs = append(addrs, s.Addr)
	}
	return addrs
}

// Assume declares the upgrade complete, for a new ring whose servers all run in this program. Call it before Run.
func (t *Tracker) Assume() error {
	t.mu.Lock()
	clear(t.peers)
	t.mu.Unlock()
	t.publish(true)
	if t.mustHold(max(t.Step(), awaitingCurrent)) {
		return t.Adopt(max(t.Step(), awaitingCurrent).Next(dataformat.Held))
	}
	return t.Adopt(dataformat.Upgraded)
}

// Hint reports that the server at addr is new to this server, or may have restarted. It never blocks.
func (t *Tracker) Hint(addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hint(addr)
}

// hint requires mu.
func (t *Tracker) hint(addr string) {
	t.at(addr).hinted = true
	pace.Wake(t.wake)
}

// at returns the entry for an address, which it creates if necessary. It requires mu.
func (t *Tracker) at(addr string) *peer {
	if t.peers[addr] == nil {
		t.peers[addr] = new(peer)
	}
	return t.peers[addr]
}

// maxRumors limits the old servers that gossip adds. One is enough to delay the upgrade, and a survey finds the rest.
const maxRumors = 32

// Gossiped reports what gossip says about a server. Gossip can be stale, so it only prompts a handshake, and only if it
// contradicts the current State.
func (t *Tracker) Gossiped(addr, id string, upgraded bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if upgraded {
		if slices.ContainsFunc(t.state.Load().Old, func(s Server) bool { return s.Addr == addr || s.ID == id }) {
			t.hint(addr)
		}
		return
	}
	rumors := 0
	for _, p := range t.peers {
		if p.release == old || p.hinted {
			rumors++
		}
	}
	if rumors < maxRumors && !t.Outdated(addr) {
		t.hint(addr)
	}
}

// Left reports that a server has left the ring permanently.
func (t *Tracker) Left(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.peers, func(_ string, p *peer) bool { return p.id == id })
	pace.Wake(t.wake)
}

// record stores the outcome of a handshake that started at the given time.
func (t *Tracker) record(g *node.Greeting, began time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.at(g.Asked)
	p.asked = began
	if g.Err != nil || !g.Programs && !g.Member { // an old server outside the ring may have left it permanently
		if p.silent.IsZero() {
			p.silent = began
		}
		if g.Err == nil && p.release == current {
			p.release = unknown
		}
		return
	}
	p.id, p.silent, p.release = g.Process.String(), time.Time{}, old
	p.format, p.step, p.drained = g.DataFormat, dataformat.Step(g.FormatStep), g.FormatDrained
	p.olderMember = g.Member && g.DataFormat < dataformat.Current
	// The server may have moved to this address while it was upgraded.
	maps.DeleteFunc(t.peers, func(_ string, q *peer) bool { return q.id == p.id && q.olderMember && q.format < p.format })
	if g.Programs {
		p.release = current
		// The server may have moved to this address while it was upgraded.
		maps.DeleteFunc(t.peers, func(_ string, q *peer) bool { return q.id == p.id && q.release == old })
	}
}

// publish updates the State. The upgrade is complete if no old server is known, and if either it was already complete
// or confirmed is true.
func (t *Tracker) publish(confirmed bool) {
	was, now := t.state.Load(), new(State)
	known := t.ring.Known()
	t.mu.Lock()
	for addr, p := range t.peers {
		if p.release == old && !p.gone() {
			now.Old = append(now.Old, Server{Addr: addr, ID: p.id})
		}
	}
	slices.SortFunc(now.Old, func(a, b Server) int { return strings.Compare(a.Addr, b.Addr) })
	now.Complete = len(now.Old) == 0 && (was.Complete || confirmed)
	if now.Complete && t.Step().Stable() {
		maps.DeleteFunc(t.peers, func(addr string, p *peer) bool { return p.obsolete(slices.Contains(known, addr)) })
	}
	t.state.Store(now)
	t.mu.Unlock()
	if now.Complete != was.Complete || !slices.Equal(now.Old, was.Old) {
		t.surveyAt = time.Time{}
		t.ring.Changed(*now)
	}
}
