package owner

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file finds the replicas of a key range and collects their promises. Both steps use the Grant RPC. With a zero
// ballot, that RPC only reports the replica's state.

// survey finds the current replica sets without asking for promises. Like the pre-vote in Raft, it keeps a candidate
// that cannot reach a quorum from deposing a working owner. It starts with this server and its successors, and
// continues with the replicas that their promises name.
//
// The survey normally ends when a quorum has responded. If this server knows the replica set only from before its
// restart, the survey waits for all voters. A forced election may have dropped a majority of that set in the meantime,
// and only the remaining replicas would know. For the same reason, a server that was cut off asks all its neighbors.
// So does a server that is about to abandon replicas, because the set that it knows may have been replaced long ago.
//
// The only error is errReassigned.
func (e *Election) survey(ctx context.Context) error {
	o := e.Node.owner
	e.askAll = slices.ContainsFunc(e.arcs, o.replica.Promises.Outdated)
	e.addVoter(o.replica.Self())
	for _, r := range e.Node.Snap.Load().View.Candidates(o.Config.Replicas) {
		e.addVoter(kv.Member{Addr: r.Addr})
	}
	if _, rejoined := o.rejoining(); (rejoined && e.takesOver()) || e.force >= guarded {
		e.askAll = true
		for _, addr := range o.currentNeighbors() {
			e.addVoter(kv.Member{Addr: addr})
		}
	}
	e.computeSpans()
	for range o.Config.MaxAttempts {
		var open []*Voter
		for _, v := range e.Voters {
			if v.Seen == nil && v.err == nil {
				open = append(open, v)
			}
		}
		mustAskMore := e.forced() || (e.askAll && len(open) > 0)
		if e.every(e.reachable) && !mustAskMore {
			return nil
		}
		if len(open) == 0 {
			moved, err := e.relocateVoters(ctx)
			if !moved || err != nil {
				return err
			}
		}
		e.poll(ctx, open, kv.Ballot{}, func(*Voter) []ring.Arc { return e.arcs }, e.reachable)
	}
	return nil
}

// errReassigned means that an election has ended before it changed anything, and should start again with fewer keys.
var errReassigned = errors.New("the ring has assigned some keys of the election to another virtual node")

// relocateVoters looks up the replicas that have not responded in the ring, because a server can restart at a new
// address. It reports whether it has found a new address.
//
// A server that was isolated runs for the whole ring, and may have dozens of such replicas. Once it is back in the ring,
// their lookups would keep it from winning its own keys, so it stops with errReassigned.
func (e *Election) relocateVoters(ctx context.Context) (found bool, err error) {
	for _, v := range e.Voters {
		if v.Seen != nil || v.IsZero() {
			continue
		}
		if e.restarts && e.reassigned() {
			return false, errReassigned
		}
		at, err := e.Node.owner.ring.Locate(ctx, v.Process, ring.Ref{})
		if err == nil && at.Self.ID == v.Process && at.Self.Addr != v.Addr {
			v.Addr = at.Self.Addr
			v.err = nil
			found = true
		}
	}
	return found, nil
}

// reassigned reports whether the ring has assigned some keys of the election to other virtual nodes.
func (e *Election) reassigned() bool {
	return len(arcset.Without(e.arcs, e.Node.Snap.Load().Arc)) > 0
}

// gatherPromises runs phase 1 of Paxos. It asks the replicas to promise the ballot until every span has a quorum, or no
// replica is left to ask. A response can reveal a newer replica set, whose members are then asked in the next round.
// The caller checks which spans have a quorum.
//
// This server must promise too, because the merge is about to change its store. No older owner may use that store
// afterward. It normally promises first, so that it deposes nobody if it cannot. After a handover, it lets the owners
// promise first. It then still receives their last writes, which the merge would need several round trips to copy.
func (e *Election) gatherPromises(ctx context.Context, handedOver bool) error {
	if handedOver {
		// The owners stop serving when they promise, so this server's own promise must not have to wait after that.
		if err := e.Node.owner.replica.AwaitCopies(ctx, e.arcs); err != nil {
			return err
		}
		e.askOwners(ctx, e.handoverTimeout())
	}
	own := e.Voters[0]
	granted, err := e.Node.owner.replica.Grant(ctx, own.Member, e.Ballot, e.arcs)
	if err != nil {
		return err
	}
	own.granted = granted.Holdings
	own.asked = true
	own.err = nil
	e.computeSpans()
	if !handedOver {
		e.askOwners(ctx, e.Node.owner.ownerTimeout())
	}
	for range e.Node.owner.Config.MaxAttempts {
		var open []*Voter
		for _, v := range e.Voters {
			if len(e.missingPromises(v)) > 0 {
				open = append(open, v)
			}
		}
		if len(open) == 0 || (e.every(e.granted) && !e.forced()) {
			break
		}
		e.poll(ctx, open, e.Ballot, e.missingPromises, e.granted)
	}
	return ctx.Err()
}

// askOwners asks the current owners of the spans for their promises before any other replica is asked. An owner
// finishes its writes in flight before it promises (see Owner.FinishWrites), which works only while the other replicas
// still accept them. An owner that does not respond in time is asked again with the other replicas.
func (e *Election) askOwners(ctx context.Context, timeout time.Duration) {
	o := e.Node.owner
	var owners []*Voter
	for _, v := range e.Voters[1:] {
		owns := func(span *Span) bool { return len(span.newest.Group) > 0 && span.newest.Group[0].Is(v.Member) }
		if v.err == nil && slices.ContainsFunc(e.Spans, owns) {
			owners = append(owners, v)
		}
	}
	if len(owners) == 0 {
		return
	}
	soon, cancel := o.Runtime.WithTimeout(ctx, timeout)
	defer cancel()
	e.poll(soon, owners, e.Ballot, e.missingPromises, func(*Span) bool { return false })
	for _, v := range owners {
		switch {
		case v.err == nil && e.takesOver():
			e.Node.stopRedirecting()
		case v.err != nil && soon.Err() != nil:
			v.asked, v.err = false, nil
		}
	}
}

// ownerTimeout is how long an election waits for an owner that may be down.
func (o *Owner) ownerTimeout() time.Duration {
	return minFinishTime + o.finishGrace() + o.Config.RingTimeout/4
}

// handoverTimeout is how long an election waits for the owners that have just agreed to a handover.
func (e *Election) handoverTimeout() time.Duration {
	o := e.Node.owner
	var finish time.Duration
	for _, span := range e.Spans {
		finish = max(finish, o.finishTime(span.newest.Group))
	}
	return finish + o.Config.RingTimeout/4
}

// missingPromises returns the key ranges in which a voter's promise is needed and still missing. It returns nil if a
// request for the voter's promise has already failed.
func (e *Election) missingPromises(v *Voter) (arcs []ring.Arc) {
	if v.asked && v.err != nil {
		return nil
	}
	for _, span := range e.Spans {
		needed := span.isReplica(v.Member) || e.hasOlderCopy(span, v.Seen)
		if needed && span.holdingFrom(v.granted) == nil {
			arcs = append(arcs, span.Arc)
		}
	}
	return arcs
}

// poll sends Grant RPCs to the given voters in parallel, and records the responses. It returns as soon as the function
// enough returns true for every span, or when all RPCs have ended. A nonzero ballot asks for promises, and the zero
// ballot only reads the voters' state.
func (e *Election) poll(ctx context.Context, open []*Voter, ballot kv.Ballot, arcsFor func(*Voter) []ring.Arc, enough func(*Span) bool) {
	o := e.Node.owner
	answers := make([]kv.Granted, len(open))
	to := make([]kv.Member, len(open))
	arcs := make([][]ring.Arc, len(open))
	// Copy the arguments first, because the callback below modifies voters while other RPCs are in flight.
	for i, v := range open {
		to[i] = v.Member
		arcs[i] = arcsFor(v)
		if ballot.IsZero() {
			to[i] = kv.Member{Addr: v.Addr} // Any server at this address may respond.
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
				// The next election must use a newer ballot than the one that the voter has promised.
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
		// As the owner, this server must assign newer versions than any that the voter has seen.
		o.replica.Clock.Follow(answers[i].Last)
		e.computeSpans()
		waitForAll := e.forced() || (e.askAll && ballot.IsZero())
		return e.every(enough) && !waitForAll
	})
}

// addVoter adds a server to the voters, unless a voter already has its identity or its address.
func (e *Election) addVoter(m kv.Member) {
	for _, v := range e.Voters {
		if v.Is(m) && !m.IsZero() {
			return
		}
		if v.Addr == m.Addr {
			if v.IsZero() {
				v.Member = m // If a different server is at this address, its response will show that.
			}
			return
		}
	}
	e.Voters = append(e.Voters, &Voter{Member: m})
}
