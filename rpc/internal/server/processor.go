package server

import (
	"context"
	"errors"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Processor is the part of a node.Process that a Server uses. See node.Process for the methods.
type Processor interface {
	Ready() bool
	Neighbors(node ring.ID) (ring.View, error)
	Notify(node ring.ID, from ring.Ref) error
	Changed(node ring.ID, from ring.Ref) error
	Route(node, id ring.ID, avoid []ring.ID) (ring.Step, error)
	Forward(node ring.ID, q node.Query) error
	Arrived(a node.Arrival) error
	Grant(ctx context.Context, to node.Member, ballot node.Ballot, arcs []ring.Arc) (node.Granted, error)
	Settle(ctx context.Context, to node.Member, promises []node.Promise) error
	Apply(ctx context.Context, to node.Member, by node.Ballot, records []node.Record, replaces []node.Version) ([]node.Version, error)
	Fetch(ctx context.Context, to node.Member, by node.Ballot, wants []node.Want) ([]node.Found, error)
	Digest(ctx context.Context, arcs []ring.Arc) ([]node.Summary, error)
	Outline(ctx context.Context, arcs []ring.Arc, detail node.Detail) ([]node.Outline, error)
	Name(ctx context.Context, unnamed []node.Unnamed) ([]node.Entry, error)
	ListKept(ctx context.Context, arc ring.Arc, from node.Cursor, limit int) (node.Listing, error)
	Do(ctx context.Context, op node.Op) (node.Result, error)
	Serve(ctx context.Context, op node.Op) (node.Result, error)
	ServeAll(ctx context.Context, ops []node.Op, answer func([]node.Answer))
	Watch(ctx context.Context, key []byte, after node.Version, tell func(node.Result) error) error
	WatchPrefix(ctx context.Context, prefix []byte, tell func(node.Stored) error) error
	LookupBy(ctx context.Context, style node.Style, id ring.ID) (node.Lookup, error)
	Repair(ctx context.Context, within ring.Arc, report func(node.Repaired)) error
	RepairStatus() node.RepairStatus
	Recover(ctx context.Context, within ring.Arc) error
	Status() node.Status
}

// process is everything that a Server uses of its Processor, which is released and so cannot grow.
type process struct {
	Processor
	contract.Server
	placer
	timeSource
	prompter
	confirmer
	exchanger
	lister

	// own is nil for an application's Processor, even if that embeds a node.Process. Such a Processor must see every
	// call, and may keep the lists that it gets.
	own *node.Process
}

// These are public methods of node.Process, so an application's Processor may have any of them.
type (
	placer     interface{ Placement() ring.Placement }
	timeSource interface{ RingTime() node.RingTime }
	prompter   interface{ Prompt() bool }
	confirmer  interface {
		Confirm(ctx context.Context, to node.Member, ranges []node.OwnedRange) (refused []bool, err error)
	}
	exchanger interface {
		Exchange(ctx context.Context, to node.Member, parts []node.Part) []node.PartAnswer
	}
	lister interface {
		List(ctx context.Context, arc ring.Arc, from node.Cursor, limit int) ([]node.Entry, error)
	}
)

// processOf returns the complete form of a Processor. Its literals have no keys, so that neither can omit a field.
func processOf(p Processor) *process {
	if own, ok := p.(*node.Process); ok {
		return &process{own, own.Internal(contract.InModule{}), own, own, own, own, own, own, own}
	}
	d := processorDefaults{p}
	return &process{
		p, contract.WithoutStore(), orDefault[placer](p, d), orDefault[timeSource](p, d), orDefault[prompter](p, d),
		orDefault[confirmer](p, d), orDefault[exchanger](p, d), orDefault[lister](p, d), nil,
	}
}

// orDefault returns p if it implements T.
func orDefault[T any](p Processor, otherwise T) T {
	if t, ok := p.(T); ok {
		return t
	}
	return otherwise
}

// processorDefaults has the methods that an application's Processor may lack.
type processorDefaults struct{ p Processor }

func (processorDefaults) Placement() ring.Placement { return ring.BySHA256 }
func (processorDefaults) RingTime() node.RingTime   { return node.RingTime{} }
func (processorDefaults) Prompt() bool              { return false }

func (processorDefaults) Confirm(context.Context, node.Member, []node.OwnedRange) ([]bool, error) {
	return nil, wire.Invalid(errors.New("this server does not support the RPC that checks whether the caller still owns its key ranges"))
}

func (d processorDefaults) Exchange(ctx context.Context, to node.Member, parts []node.Part) []node.PartAnswer {
	return applyEach(ctx, d.p, to, parts, nil)
}

func (d processorDefaults) List(ctx context.Context, arc ring.Arc, from node.Cursor, limit int) ([]node.Entry, error) {
	l, err := d.p.ListKept(ctx, arc, from, limit)
	return l.Entries, err
}
