package env

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/ring/peertable"
)

// Env holds what all packages of a server share: its identity and settings, its Runtime, and its RPCs to other servers.
type Env struct {
	// The fields that every RPC reads come first, so that they share cache lines. In a simulation of very many servers,
	// an Env is rarely in the CPU cache, and the cost of an RPC is dominated by cache misses.
	Config          *kv.Config
	Phase           atomic.Int32 // one of the phases below
	Placer          Placer
	Yield           func() // nil unless the Runtime is a kv.Yielder
	Address         string
	Peers           contract.Peers
	Runtime         kv.Runtime
	Lateness        lateness.Signal
	RoundTrips      peertable.RoundTrips
	Context         context.Context // for background work; ends when the server stops
	Stop            context.CancelFunc
	Suspects        Lapsing // servers that have recently failed to respond
	Pace            pace
	Identity        kv.Identity
	Events          *kv.Events
	Sink            atomic.Pointer[feed.Sink] // of the change feed; nil while that has no readers
	Began           time.Time
	RecordDeadlines deadlines    // shared contexts for data RPCs to replicas
	Transit         transit      // lengthens the timeouts of those RPCs
	verifying       atomic.Bool  // JudgeRecords is checking whether a peer is alive
	Ring            neighborhood // implemented by package overlay
	delays          delays       // the timers of hedged requests
}

// neighborhood holds the callbacks into package overlay, which this package must not import.
type neighborhood interface {
	// Suspect records that a peer has failed to respond, and lets the local virtual nodes route around it.
	Suspect(peer ring.Ref, err error)
	// CallNeighbors asks a peer for its neighbors. This package uses it only to check that the peer is alive.
	CallNeighbors(ctx context.Context, peer ring.Ref) (ring.View, error)
}

// The phases of a server, in order.
const (
	Outside int32 = iota // not a member of a ring yet
	Joined
	Leaving // about to stop, and may restart: still serves, but drops no records
	Closing // out of the ring: serves its key ranges until other servers own them
	Gone    // left or stopped: serves nothing
)

// Init initializes a zero Env.
func (e *Env) Init(cfg *kv.Config, id kv.Identity, addr string, peers kv.Peers, rt kv.Runtime, events *kv.Events) {
	e.Config = cfg
	e.Identity = id
	e.Address = addr
	e.Peers = contract.PeersOf(peers, rt)
	e.Runtime = rt
	e.Lateness = lateness.Unmeasured{}
	e.Events = events
	e.RecordDeadlines.Timeout = cfg.ReplicaTimeout
	e.Began = e.Steady()
	if y, ok := rt.(kv.Yielder); ok {
		e.Yield = y.Yield
	}
	e.Context, e.Stop = context.WithCancel(context.Background())
}

// Steady reads the monotonic clock. If the Runtime is not a kv.Steadier, it reads the wall clock instead.
func (e *Env) Steady() time.Time {
	if s, ok := e.Runtime.(kv.Steadier); ok {
		return s.Steady()
	}
	return e.Runtime.Now()
}

// Addr implements Process.Addr.
func (e *Env) Addr() string { return e.Address }

// Ready implements Process.Ready.
func (e *Env) Ready() bool { return e.Phase.Load() == Joined }

// Present returns ErrNotReady unless the server is in a phase in which it serves RPCs.
func (e *Env) Present() error {
	if phase := e.Phase.Load(); phase == Outside || phase == Gone {
		return kv.ErrNotReady
	}
	return nil
}

// Need returns how many replicas must respond to an operation. Its arguments are the consistency level, the configured
// quorum (see Quorum), and the size of the replica set.
//
// At LevelQuorum, the result is a majority or the configured quorum, whichever is larger, but at most the size of the
// set. A configured quorum that is not a majority of Config.Replicas guarantees nothing, so it counts as LevelOne.
func (e *Env) Need(l kv.Level, quorum, all int) int {
	switch {
	case l == kv.LevelOne:
		return 1
	case l == kv.LevelQuorum && quorum > 0 && 2*quorum <= e.Config.Replicas:
		return 1
	case l == kv.LevelAll:
		return all
	default:
		return min(max(all/2+1, quorum), all)
	}
}

// Quorum returns the configured read or write quorum for an operation. Zero means a majority of the replica set.
func (e *Env) Quorum(op *kv.Op) int {
	if op.Reads() {
		return e.Config.ReadQuorum
	}
	return e.Config.WriteQuorum
}

// Placement implements Process.Placement.
func (e *Env) Placement() ring.Placement { return ring.Placement(e.Placer.rule.Load()) }

// SetPlacement implements Process.SetPlacement.
func (e *Env) SetPlacement(rule ring.Placement) { e.Placer.rule.Store(uint32(rule)) }

// Placing returns the rule that maps keys to ring positions, or ErrNotReady if the server does not know it yet.
func (e *Env) Placing() (ring.Placement, error) {
	rule := e.Placement()
	if rule == ring.Unplaced {
		return rule, kv.ErrNotReady
	}
	return rule, nil
}

// PlaceOf returns a key's ring position, or ErrNotReady if the server does not know its ring's placement yet.
func (e *Env) PlaceOf(key []byte) (ring.ID, error) {
	rule, err := e.Placing()
	if err != nil {
		return ring.ID{}, err
	}
	return e.Placer.Of(rule, key), nil
}
