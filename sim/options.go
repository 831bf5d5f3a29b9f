package sim

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Options configures a World.
type Options struct {
	Seed   uint64
	Config node.Config // settings of every server
	VNodes int         // virtual nodes per server
	Zones  int         // host i is in zone i modulo Zones; 0 disables zones
	Tasks  TaskKind

	// Servers gives the first hosts the IDs, zones and numbers of virtual nodes of real servers: host i is Servers[i].
	// Their addresses are ignored. Host.Replace still draws a new ID.
	Servers []ring.Server

	// Placement maps keys to ring positions. Transactions, and programs on several keys, need ring.BySlot.
	Placement ring.Placement

	// Rules, if not nil, replaces the finger rule or the next-hop rule of every node. The ring of World.Bootstrap starts
	// with Chord's usual fingers, and a finger rule replaces them as the nodes refresh their tables.
	Rules *ring.Rules

	Latency   Latency // nil means 50 ms for every message
	Loss      float64 // probability that a message is lost; Net.SetLoss changes it later
	Duplicate float64 // probability that a request arrives twice; Net.SetDuplicate changes it later
	Bandwidth int     // bytes per second that a host can send; 0 disables the limit; see Host.SetBandwidth

	// SyncInterval is the time between periodic disk syncs (chordd --sync interval). A machine crash loses the writes
	// since the last sync, even if they were acknowledged. If the interval is 0, every write is synced before it is
	// acknowledged.
	SyncInterval time.Duration
	// SyncLatency is how long a synced write takes.
	SyncLatency time.Duration
	// recordLatency is Disk.RecordLatency.
	recordLatency time.Duration

	// Bare makes servers run without a store. This saves memory in large worlds that only route lookups.
	Bare bool

	// Reunite is how often a server tries to contact former members of its ring, so that a ring that has split can
	// merge again. If Reunite is 0, the interval is 15 seconds, as in chordd.
	Reunite time.Duration

	Gossip Gossip // the gossip model; the zero value disables gossip

	// Wire converts messages to their network encoding and back, and reports their size. If Wire is nil, messages are
	// copied instead of encoded, and Stats counts no wire bytes.
	Wire Wire
	// WireShare is the fraction of messages that are actually encoded and decoded; see the Wire field. The messages are
	// chosen at random. Lower the fraction to speed up large runs.
	WireShare float64

	// Events, if set, returns the event hooks for a server that is about to start on h. The simulator does not modify the
	// hooks, so several servers may share them.
	Events func(h *Host) *node.Events

	// Choose, if set, selects the next step to execute. It receives a slice of the pending steps and returns the index
	// of one of them. The slice is never empty and is sorted by due time. Choose must not retain the slice. If Choose
	// selects a step other than the first, the clock advances to that step's due time, so the skipped steps run late.
	// Use Choose only in small worlds, because each step costs time proportional to the number of pending steps.
	Choose func(pending []Step) int
	// Sections enables finer-grained steps, so that the Choose hook can interleave critical sections. If the field is
	// true, a new step begins at each access to a node's shared state, and RPC handlers run as tasks.
	Sections bool
	// Heeded is an optional hook that is called after the replica on host h has handled a read or write request from a
	// key's owner. Owners are elected, and the node.Ballot identifies the election that this owner won. For a write,
	// the []node.Record holds the records to store. For a read, the []node.Want lists the requested keys. If the
	// replica refused the request, err is not nil.
	Heeded func(h *Host, by node.Ballot, records []node.Record, wants []node.Want, err error)
	// Deeded is an optional hook that is called whenever a host's stored election state changes. That state consists of
	// the host's votes in elections of key owners, and the results of those elections; see node.Promise.
	Deeded func(h *Host)
	// AfterStep, if set, is called after each step, while no task is running. The function may inspect the world, call
	// World.Fail, and do anything else that is allowed between two calls of World.Run.
	AfterStep func(Step)

	started func(h *Host) // if not nil, called when a server has been created
	// applying, if set, is called before a disk applies records.
	applying   func(*Host, []node.Record)
	downgraded func(h *Host) bool // if not nil, reports whether a server writes the oldest data format

	wroteOffline func(h *Host, record, replaced *node.Record) // if not nil, called with an offline write and the one that it has replaced
	// keepsTime makes peers compare their clocks; see Host.keepTime.
	keepsTime    bool
	settingAside func(*Host)                  // if not nil, called when a peer sets abandoned records aside
	forcing      func(*Host, forced.Election) // if not nil, called before a peer stores a forced election
	electing     func(*Host)                  // if not nil, called after forcing, and again when the result is stored; may block

	lateness func(*Host) lateness.Signal // nil unless servers can be starved

	lossesCleared func() // if not nil, called when peers have confirmed the replays for all forced elections

	// corrupted receives the records of a corrupt block that a server has found. It is nil unless disks can be corrupt.
	corrupted func(h *Host, lost []node.Entry)
	looking   func(h *Host) // if not nil, called before a server reads its seeds
	spare     *spare        // nil: the world makes what it needs, and leaves nothing
}

// defaultConfig returns chordd's settings with two changes. Each finger is the first node of its interval, as in the
// papers that runs are compared with. And lost replicas are replaced without a grace period, so that the effect of a
// fault can be checked as soon as it ends.
func defaultConfig() node.Config {
	c := node.DefaultConfig()
	c.FingerCandidates, c.Grace, c.CatchUp = 1, 0, 0
	return c
}

// DefaultOptions returns options with one virtual node per server and a fault-free network. Servers use chordd's
// settings, with two exceptions. First, finger table entries are not chosen by network latency. Second, when a server
// fails, its keys are re-replicated without waiting for the server to return (Config.Grace is 0).
func DefaultOptions() Options {
	return Options{Seed: 1, Config: defaultConfig(), VNodes: 1, WireShare: 1}
}

// Validate returns an error that lists all invalid options, or nil.
func (o *Options) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if err := o.Config.Validate(); err != nil {
		errs = append(errs, err)
	}
	if o.VNodes < 1 {
		bad("vnodes must be at least 1, but is %d", o.VNodes)
	}
	for i, s := range o.Servers {
		if s.VNodes < 1 || s.ID.Provisional() {
			bad("server %d must have at least one virtual node, and an ID that is not provisional", i)
		}
	}
	if o.Zones < 0 {
		bad("zones must not be negative, but is %d", o.Zones)
	}
	if o.Placement >= ring.Unplaced {
		bad("the placement must be %v or %v", ring.BySHA256, ring.BySlot)
	}
	if o.Tasks > Goroutines {
		bad("the task kind must be %d or %d, but is %d", Coroutines, Goroutines, o.Tasks)
	}
	for _, p := range []struct {
		name  string
		value float64
	}{{"loss", o.Loss}, {"duplicate", o.Duplicate}, {"wire share", o.WireShare}} {
		if math.IsNaN(p.value) || p.value < 0 || p.value > 1 {
			bad("%s must be between 0 and 1, but is %v", p.name, p.value)
		}
	}
	if o.Bandwidth < 0 {
		bad("bandwidth must not be negative, but is %d bytes per second", o.Bandwidth)
	}
	if o.Gossip.On {
		for _, p := range o.Gossip.problems() {
			bad("gossip.%s: %s", p.Path, p.Message)
		}
	}
	if o.SyncInterval < 0 || o.SyncLatency < 0 {
		bad("the sync interval and the sync latency must not be negative, but are %v and %v", o.SyncInterval, o.SyncLatency)
	}
	if o.Reunite < 0 {
		bad("reunite must not be negative, but is %v", o.Reunite)
	}
	return errors.Join(errs...)
}
