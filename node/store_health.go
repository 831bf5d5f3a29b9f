package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
)

// An owner serves its keys only as well as its own store does, because each write has to be there. If that store is
// full or slow, and those of most other members are not, the process steps aside, and stays a member: no data moves,
// so one full disk does not fill the next. When its store is well again, the process takes its places back.

// relief is what a process knows of its store, and whether it has stepped aside because of that.
type healthState struct {
	next   env.Alarm   // when to look at the store next
	busy   atomic.Bool // a task runs relieve
	active atomic.Bool // the process has stepped aside because of its store
	well   time.Time   // since when the store is well again
}

// healthyFor is how long the store has to be well before the process takes its places back, or it would come and go.
const healthyFor = 10 * time.Second

// checkStoreAfter has the process look at its store after d at the latest. A store that is no Strainer is looked at
// only after it has refused a write.
func (p *Process) checkStoreAfter(d time.Duration) { p.env.After(&p.healthState.next, d, p.checkStore) }

// relieve steps aside or takes the places back, as the state of the store asks for.
func (p *Process) checkStore(ctx context.Context) {
	r := &p.healthState
	if !r.busy.CompareAndSwap(false, true) {
		return
	}
	defer r.busy.Store(false)
	strain, now := p.replica.Strained(), p.env.Steady()
	switch {
	case r.active.Load():
		if strain != nil || r.well.IsZero() {
			r.well = now
		}
		// A process that is left alone serves as well as it can: others may be waiting for it to let them in.
		if (strain == nil && now.Sub(r.well) >= healthyFor || p.ring.Solitary()) && r.active.CompareAndSwap(true, false) {
			p.reportHealth(nil)
			_ = p.takeBack(ctx) // later stabilization finds the places that are left
		}
	case strain != nil && p.env.Ready() && !p.ring.Nodes[0].Aside.Load() && p.othersAreHealthy(ctx):
		r.well = time.Time{}
		r.active.Store(true)
		p.reportHealth(strain)
		waiting, cancel := p.env.Runtime.WithTimeout(ctx, p.env.Config.ReplicaTimeout)
		defer cancel()
		_ = p.stepAside(waiting) // other nodes get elected for the rest later
	}
	if _, tells := p.replica.Store.(Strainer); tells || strain != nil || r.active.Load() {
		p.checkStoreAfter(p.env.Config.RingTimeout / 4)
	}
}

func (p *Process) reportHealth(why error) {
	if p.env.Events.Relieved != nil {
		p.env.Events.Relieved(why)
	}
}

// othersAreHealthy reports whether in each own range most members answer, and have stores that are well.
func (p *Process) othersAreHealthy(ctx context.Context) bool {
	var members []Member
	for _, e := range p.owner.Ranges.All() {
		for _, m := range e.Group[1:] {
			if !kv.Has(members, m) {
				members = append(members, m)
			}
		}
	}
	well := make([]Member, 0, len(members))
	p.env.Runtime.Gather(len(members), func(i int) error {
		g, err := p.replica.CallGrant(ctx, members[i], Ballot{}, nil)
		if err == nil && (g.Strained || g.Joining || g.Leaving) { // a process that has stepped aside takes nothing over
			err = ErrStoreFull
		}
		return err
	}, nil, func(i int, err error) (enough bool) {
		if err == nil {
			well = append(well, members[i])
		}
		return false
	})
	for _, e := range p.owner.Ranges.All() {
		if !kv.Most(e.Group, func(m Member) bool { return kv.Has(well, m) }) {
			return false
		}
	}
	return len(well) > 0
}
