package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
)

// Every write must reach the owner's own store, so a full or slow store degrades all keys that the server owns. If a
// majority of the replicas has healthy stores, the server therefore transfers its key ranges to other owners (see
// ownership_transfer.go). It remains a replica, so no data moves, and one full disk does not fill the next. When its
// store has recovered, the server takes its ring positions back.
//
// A full server also steps aside if it has no space to copy a key range that the ring assigns to it, even if the other
// stores are full too. Only that server would run elections for the range, so the range could not fail over.

// healthState tracks the health of the server's store, and whether the server has stepped aside because of the store.
type healthState struct {
	next   env.Alarm   // when to check the store next
	busy   atomic.Bool // a task is running checkStore
	active atomic.Bool // the server has stepped aside because of its store
	well   time.Time   // since when the store has been healthy
}

// healthyFor is how long the store must stay healthy before the server takes its positions back. The delay prevents
// ownership from flapping.
const healthyFor = 10 * time.Second

// checkStoreAfter schedules a check of the store in about d, unless an earlier check is scheduled. A store that is not
// a Strainer is checked only after it has rejected a write.
func (p *Process) checkStoreAfter(d time.Duration) { p.env.After(&p.health.next, d, p.checkStore) }

// checkStore steps aside if the store has become unhealthy, and takes the positions back if it has recovered.
func (p *Process) checkStore(ctx context.Context) {
	health := &p.health
	if !health.busy.CompareAndSwap(false, true) {
		return
	}
	defer health.busy.Store(false)
	strain := p.replica.Strained()
	now := p.env.Steady()
	switch {
	case health.active.Load():
		if strain != nil || health.well.IsZero() {
			health.well = now
		}
		// A server that is left alone in the ring resumes even with an unhealthy store, because other servers may be
		// waiting to join through it.
		recovered := strain == nil && now.Sub(health.well) >= healthyFor
		if !recovered && !p.ring.Solitary() {
			break
		}
		wasActive := health.active.CompareAndSwap(true, false) // StepAside may have cleared it
		if wasActive {
			p.reportHealth(nil)
			_ = p.takeBack(ctx) // stabilization will link the remaining nodes later
		}
	case strain != nil && p.env.Ready() && !p.ring.Nodes[0].Aside.Load():
		replaceable := p.othersCanTakeOver(ctx)
		if !replaceable {
			break
		}
		health.well = time.Time{}
		health.active.Store(true)
		p.reportHealth(strain)
		waiting, cancel := p.env.Runtime.WithTimeout(ctx, p.env.Config.ReplicaTimeout)
		defer cancel()
		_ = p.stepAside(waiting) // after a timeout, the remaining ranges still get new owners later
	}
	if _, tells := p.replica.Store.(Strainer); tells || strain != nil || health.active.Load() {
		p.checkStoreAfter(p.env.Config.RingTimeout / 4)
	}
}

func (p *Process) reportHealth(why error) {
	if p.env.Events.Relieved != nil {
		p.env.Events.Relieved(why)
	}
}

// othersCanTakeOver reports whether each key range that the server owns has a majority of replicas that respond and
// have healthy stores. If the server blocks an election, one other replica is enough, and its store may be unhealthy.
func (p *Process) othersCanTakeOver(ctx context.Context) bool {
	blocking := p.owner.LacksSpaceToWin()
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
		if err == nil && (g.Strained && !blocking || g.Joining || g.Leaving) { // such a server cannot take over a range
			err = ErrStoreFull
		}
		return err
	}, nil, func(i int, err error) (enough bool) {
		if err == nil {
			well = append(well, members[i])
		}
		return false
	})
	isWell := func(m Member) bool { return kv.Has(well, m) }
	for _, e := range p.owner.Ranges.All() {
		enough := kv.Most(e.Group, isWell) || blocking && slices.ContainsFunc(e.Group, isWell)
		if !enough {
			return false
		}
	}
	return len(well) > 0 || blocking
}
