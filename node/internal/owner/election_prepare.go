package owner

import (
	"context"
	"errors"
	"slices"

	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// survey finds out who keeps the arcs, without asking for a promise: a node that is cut off disturbs no owner. If this
// process knows the group only from before it was stopped, a majority of that group is not enough while others can be
// asked: these members may have been given up since, as this process was, and be back (Process.Recover).
func (c *Election) survey(ctx context.Context) {
	o := c.Node.owner
	c.askAll = slices.ContainsFunc(c.arcs, o.replica.Promises.Outdated)
	c.addVoter(o.replica.Self())
	for _, r := range c.Node.Snap.Load().View.Candidates(o.Config.Replicas) {
		c.addVoter(kv.Member{Addr: r.Addr})
	}
	c.computeSpans()
	for range o.Config.MaxAttempts {
		var open []*Voter
		for _, v := range c.Voters {
			if v.Seen == nil && v.err == nil {
				open = append(open, v)
			}
		}
		mustAskMore := c.forced || (c.askAll && len(open) > 0)
		if c.every(c.reachable) && !mustAskMore {
			return
		}
		if len(open) == 0 {
			moved := c.relocateVoters(ctx)
			if !moved {
				return
			}
		}
		c.poll(ctx, open, kv.Ballot{}, func(*Voter) []ring.Arc { return c.arcs }, c.reachable)
	}
}

// relocateVoters looks up, in the ring, the voters that do not answer where they were. It reports whether one has another
// address.
func (c *Election) relocateVoters(ctx context.Context) (found bool) {
	for _, v := range c.Voters {
		if v.Seen != nil || v.IsZero() {
			continue
		}
		at, err := c.Node.owner.ring.Locate(ctx, v.Process, ring.Ref{})
		if err == nil && at.Self.ID == v.Process && at.Self.Addr != v.Addr {
			v.Addr = at.Self.Addr
			v.err = nil
			found = true
		}
	}
	return found
}

// gatherPromises gathers the promises. This process promises first, because its store is about to be changed.
func (c *Election) gatherPromises(ctx context.Context) error {
	own := c.Voters[0]
	granted, err := c.Node.owner.replica.Grant(ctx, own.Member, c.Ballot, c.arcs)
	if err != nil && !errors.Is(err, replica.ErrIncomplete) { // if this store has lost records, those of the other members may be enough
		return err
	}
	own.granted = granted.Holdings
	own.asked = true
	own.err = err
	c.computeSpans()
	c.askOwners(ctx)
	for range c.Node.owner.Config.MaxAttempts {
		var open []*Voter
		for _, v := range c.Voters {
			if len(c.missingPromises(v)) > 0 {
				open = append(open, v)
			}
		}
		if len(open) == 0 || (c.every(c.granted) && !c.forced) {
			break
		}
		c.poll(ctx, open, c.Ballot, c.missingPromises, c.granted)
	}
	return ctx.Err()
}

// askOwners asks the present owners of the spans for their promises before any other member: an owner first finishes
// its writes, which members that have promised would refuse half way. One that does not answer soon is asked again
// with the others.
func (c *Election) askOwners(ctx context.Context) {
	o := c.Node.owner
	var owners []*Voter
	for _, v := range c.Voters[1:] {
		owns := func(q *Span) bool { return len(q.newest.Group) > 0 && q.newest.Group[0].Is(v.Member) }
		if v.err == nil && slices.ContainsFunc(c.Spans, owns) {
			owners = append(owners, v)
		}
	}
	if len(owners) == 0 {
		return
	}
	soon, cancel := o.Runtime.WithTimeout(ctx, finishTime+o.Config.RingTimeout/4)
	defer cancel()
	c.poll(soon, owners, c.Ballot, c.missingPromises, func(*Span) bool { return false })
	for _, v := range owners {
		switch {
		case v.err == nil && c.wish == nil:
			c.Node.stopRedirecting()
		case v.err != nil && soon.Err() != nil:
			v.asked, v.err = false, nil
		}
	}
}

// missingPromises returns the arcs for which a promise of voter v is still wanted, because v may keep their records: none if v
// has refused, or has not answered.
func (c *Election) missingPromises(v *Voter) (arcs []ring.Arc) {
	if v.asked && v.err != nil {
		return nil
	}
	for _, q := range c.Spans {
		isReplica := kv.Has(q.newest.Group, v.Member) || kv.Has(q.newest.Before, v.Member)
		if isReplica && q.holdingFrom(v.granted) == nil {
			arcs = append(arcs, q.Arc)
		}
	}
	return arcs
}

// poll asks the voters in open about arcs until enough is true of all spans. With a ballot it asks for promises,
// without one it only looks.
func (c *Election) poll(ctx context.Context, open []*Voter, ballot kv.Ballot, arcsFor func(*Voter) []ring.Arc, enough func(*Span) bool) {
	o := c.Node.owner
	answers := make([]kv.Granted, len(open))
	to := make([]kv.Member, len(open))
	arcs := make([][]ring.Arc, len(open))
	// Copy the arguments first, because the callback below modifies voters while other RPCs are in flight.
	for i, v := range open {
		to[i] = v.Member
		arcs[i] = arcsFor(v)
		if ballot.IsZero() {
			to[i] = kv.Member{Addr: v.Addr} // whichever process is at that address
		}
	}
	o.Runtime.Gather(len(open), func(i int) (err error) {
		answers[i], err = o.replica.CallGrant(ctx, to[i], ballot, arcs[i])
		return err
	}, nil, func(i int, err error) bool {
		v := open[i]
		v.err = err
		v.asked = !ballot.IsZero()
		if err != nil {
			var by *kv.SupersededError
			if errors.As(err, &by) {
				o.replica.Promises.Observe(by.Epoch)
			}
			return false
		}
		v.Member = answers[i].Member
		if ballot.IsZero() {
			v.Seen = answers[i].Holdings
		} else {
			v.granted = append(v.granted, answers[i].Holdings...)
		}
		o.replica.Clock.Follow(answers[i].Last)
		c.computeSpans()
		waitForAll := c.forced || (c.askAll && ballot.IsZero())
		return c.every(enough) && !waitForAll
	})
}

// addVoter adds member m, which may know of the arcs, to the voters, unless it is one.
func (c *Election) addVoter(m kv.Member) {
	for _, v := range c.Voters {
		if v.Is(m) && !m.IsZero() {
			return
		}
		if v.Addr == m.Addr {
			if v.IsZero() {
				v.Member = m // the member that should be at this address; if another one is there, it will say so
			}
			return
		}
	}
	c.Voters = append(c.Voters, &Voter{Member: m})
}
