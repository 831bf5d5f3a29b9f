package owner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/overlay"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Which processes are to keep an arc, and how they get there.

// regroup gives ranges the groups in targets: it prepares the new members, and has the node elected anew. If all
// ranges are to have the same group, it makes one range of them. The error is errRenewed if it has changed anything.
func (n *Node) regroup(ctx context.Context, s *overlay.Snapshot, owned []*Range, targets [][]kv.Member, prepare func(*Range, kv.Member) error) (err error) {
	targetsDiffer := slices.ContainsFunc(targets, func(t []kv.Member) bool { return !kv.SameMembers(t, targets[0], kv.Has) })
	mergeRanges := !targetsDiffer && slices.ContainsFunc(owned, func(e *Range) bool { return e.Ballot != owned[0].Ballot })
	for i, e := range owned {
		// Unlike kv.Has, slices.Contains also compares addresses, so a replica that has moved causes an election.
		if kv.SameMembers(e.Group, targets[i], slices.Contains) && !mergeRanges {
			continue
		}
		for _, m := range targets[i] {
			if !kv.Has(e.Group, m) {
				if err := prepare(e, m); err != nil {
					return err
				}
			}
		}
		err = errRenewed
		if !mergeRanges {
			if err := n.renew(ctx, e.Arc, targets[i]); err != nil {
				return err
			}
		}
	}
	if mergeRanges {
		return cmp.Or(n.renew(ctx, s.Arc, targets[0]), errRenewed)
	}
	return err
}

// errRenewed: the node has been elected anew, and the next repair follows at once.
var errRenewed = errors.New("the repair was interrupted because the key range's owner was re-elected")

// target returns the group that the arc is to have next: the processes that the ring wants, less newcomers for which
// there is no room because an absent member may come back, for left at most. No death makes a group smaller, nor does
// a ring that is young, or has lost sight of a member: one that the ring does not want keeps its place until another
// process can take it, or it leaves.
func (n *Node) target(ctx context.Context, s *overlay.Snapshot, group []kv.Member) (target []kv.Member, left time.Duration, err error) {
	o := n.owner
	now := o.Steady()
	grace := o.grace()
	target = []kv.Member{o.replica.Self()}
	var fresh []kv.Member
	var failed error
	for _, r := range s.Group[1:] {
		i := slices.IndexFunc(group, func(m kv.Member) bool { return m.Addr == r.Addr })
		if i >= 0 && n.absent(group[i], now) == 0 {
			target = append(target, group[i])
			continue
		}
		g, err := o.replica.CallGrant(ctx, kv.Member{Addr: r.Addr}, kv.Ballot{}, []ring.Arc{s.Arc})
		switch {
		case err == nil && kv.Has(group, g.Member): // the member is back, maybe at another address
			target = append(target, g.Member)
			n.noteAbsent(g.Member, false, now)
		case err != nil:
			failed = fmt.Errorf("add %v as a replica of key range %v: %w", r, s.Arc, err)
			if i >= 0 { // the ring is about to lose this member, or it is about to answer
				return nil, 0, failed
			}
		default:
			fresh = append(fresh, g.Member)
			n.noteAbsent(g.Member, false, now) // or an old absence would count if it is a member next time
		}
	}
	var here, gone []kv.Member // members that the ring does not want, by whether they answer
	for _, m := range group[1:] {
		away := n.absent(m, now)
		var g kv.Granted
		var err error
		if away == 0 && !kv.Has(target, m) {
			g, err = o.replica.CallGrant(ctx, m, kv.Ballot{}, []ring.Arc{s.Arc})
			if kv.Dead(err) { // The replica has failed since this repair last reached it.
				n.noteAbsent(m, true, now)
				away = n.absent(m, now)
			}
		}
		switch {
		case kv.Has(target, m):
		case away == 0:
			switch {
			case err != nil, g.Leaving:
			case g.Joining && len(target) < o.Config.Replicas: // m is on its way back into the ring, which may want it again soon
				target = append(target, m)
				n.repairAfter(2 * o.Config.SettleDelay)
			default:
				here = append(here, m)
			}
		case away < grace && len(target) < o.Config.Replicas:
			target = append(target, m)
			if rest := grace - away; left == 0 || rest < left {
				left = rest
			}
		default:
			gone = append(gone, m)
		}
	}
	add := func(most int, from []kv.Member) {
		for _, m := range from {
			if len(target) < most && !kv.Has(target, m) {
				target = append(target, m)
			}
		}
	}
	add(o.Config.Replicas, fresh)
	if failed != nil && len(target) < o.Config.Replicas {
		return nil, 0, failed
	}
	add(o.Config.Replicas, here)
	add(min(len(group), o.Config.Replicas), gone)
	return target, left, nil
}

// nextGroup decides which group a span gets, and which group that replaces. If another proposer has begun to change
// the group, that change is finished first.
func (c *Election) nextGroup(q *Span) {
	if c.forced {
		q.group = []kv.Member{c.Node.owner.replica.Self()}
		for _, v := range c.Voters[1:] {
			if q.holdingFrom(v.granted) != nil && len(q.group) < c.Node.owner.Config.Replicas {
				q.group = append(q.group, v.Member)
			}
		}
		return
	}
	if len(q.newest.Before) > 0 && !mutant.UnfinishedIgnored.On() {
		q.before = q.newest.Before
		q.group = kv.OwnFirst(q.newest.Group, c.Node.owner.replica.Self())
		return
	}
	q.before = q.newest.Group
	q.group = c.wish
	if q.group == nil {
		q.group = c.leastChange(q)
	}
	if kv.SameMembers(q.before, q.group, kv.Has) {
		q.before = nil
	}
}

// leastChange returns the newest group of the span, with this process in it. If it is no member, it replaces the one
// that had its identifier or its address, as before it lost its records. Else, if the group is complete, it replaces
// a member that the ring does not want there.
func (c *Election) leastChange(q *Span) []kv.Member {
	o := c.Node.owner
	own := o.replica.Self()
	group := q.newest.Group
	if kv.Has(group, own) {
		return kv.OwnFirst(group, own)
	}
	formerSelf := func(m kv.Member) bool { return m.Process == own.Process || m.Addr == own.Addr }
	if out := slices.IndexFunc(group, formerSelf); out >= 0 {
		group = slices.Delete(slices.Clone(group), out, out+1)
	} else if len(group) >= o.Config.Replicas {
		wanted := c.Node.Snap.Load().Group
		out = len(group) - 1
		for i, m := range group {
			if !slices.ContainsFunc(wanted, kv.At(m.Addr)) {
				out = i
			}
		}
		group = slices.Delete(slices.Clone(group), out, out+1)
	}
	return append([]kv.Member{own}, group...)
}

// conclude tells all members that the change of a group is over. Members that leave the group need not be asked any
// more, and may drop their records; so all others must have the records before.
func (o *Owner) conclude(ctx context.Context, d kv.Promise) {
	if len(d.Before) == 0 {
		return
	}
	everybody := slices.Concat(d.Group, d.Before)
	over := []kv.Promise{{Arc: d.Arc, Settled: d.Settled, Group: d.Group}}
	_ = o.replica.Settle(ctx, kv.Member{}, over)
	o.Runtime.Gather(len(everybody), func(i int) error {
		if everybody[i].Addr == o.Address {
			return nil
		}
		return o.replica.CallSettle(ctx, everybody[i], over)
	}, nil, func(int, error) (enough bool) { return false })
}
