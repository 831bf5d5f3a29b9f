package owner

import (
	"context"
	"maps"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// This file has the rules that Config.WorkOffline adds to elections and sweeps. Package setaside does the offline work.

// mayOutrankQuorum reports whether a forced election could outrank replicas that have kept their quorum. They would set
// their records aside, and serve older values until the end of their replay. Peers that can work offline wait instead.
//
// A large ring must replace lost replicas without an operator. It does so only on the side that has stayed, and not among
// peers that return (mutant ReturnedOutranks).
//
// A small ring never gives up on a silent majority, which may have dropped every voter (mutant SmallRingOutranked). It must
// be able to give up on half of a set, though. Peers that fall asleep one by one leave a set of two, and if one of those
// stays away, all the others would exchange no write for as long. The silent half has no quorum, but could force an
// election too. So only a half that reaches most of all peers continues (mutant HalfOutranks). A replica must attest
// that, because a dropped peer does not know who has joined since. And the set must consist of just two, because
// only then does the first server that stores the result end the old set's quorum; see fillSurvivors.
func (e *Election) mayOutrankQuorum(span *Span) bool {
	o := e.Node.owner
	if !o.Config.WorkOffline {
		return false
	}
	verdict, group := o.neighbors.verdict(), span.newest.Group
	if len(group) == 0 || len(group) >= o.Config.Replicas {
		return !verdict.stayed && !mutant.ReturnedOutranks.On()
	}
	voterOf := func(m kv.Member) int {
		return slices.IndexFunc(e.Voters, func(v *Voter) bool { return v.Process == m.Process && v.Seen != nil })
	}
	silent := func(m kv.Member) bool { return voterOf(m) < 0 }
	attests := func(m kv.Member) bool {
		i := voterOf(m)
		return i == 0 && verdict.reachesMost || i > 0 && slices.Contains(verdict.othersWithMost, e.Voters[i].Addr)
	}
	if kv.Most(group, silent) || kv.Most(span.newest.Before, silent) {
		return !mutant.SmallRingOutranked.On()
	}
	responds := func(m kv.Member) bool { return !silent(m) }
	before := span.newest.Before
	halfSilent := !kv.Most(group, responds) || len(before) > 0 && !kv.Most(before, responds)
	if halfSilent && (len(group) > 2 || len(before) > 0) && !mutant.SmallRingOutranked.On() {
		return true
	}
	return !slices.ContainsFunc(group, attests) && !mutant.HalfOutranks.On()
}

// fillSurvivors installs a forced election of a small ring on the surviving half of the old set, before any other server
// stores it. If the candidate stopped in between, that half could regain its quorum without knowing the result, which would
// outrank it on the candidate's return (mutant SurvivorsLast).
func (e *Election) fillSurvivors(ctx context.Context, reads replica.DamageGuard) error {
	for _, span := range e.Spans {
		if !e.survivorsFirst(span) || mutant.SurvivorsLast.On() {
			continue
		}
		for _, m := range span.group[1:] { // The first one is this server.
			if !span.isReplica(m) {
				continue
			}
			if err := e.fill(ctx, m, []*Span{span}, reads); err != nil {
				return err
			}
		}
	}
	return nil
}

// survivorsFirst reports whether fillSurvivors applies to a span.
func (e *Election) survivorsFirst(span *Span) bool {
	o := e.Node.owner
	return o.Config.WorkOffline && e.force == guarded && span.givesUp && len(span.newest.Group) < o.Config.Replicas
}

// inheritsAll reports whether a forced election continues with every write that a quorum has acknowledged. Dropped peers
// keep their old copies, whose values would otherwise become conflicts wherever a key's History no longer lists them.
//
// In a set of two, that quorum was both replicas, so one that is in sync is enough (mutant AllInherited). It must also store
// the result before any other server does, or the old set could acknowledge further writes.
func (e *Election) inheritsAll(span *Span) bool {
	o, set := e.Node.owner, &span.newest
	inSync := func(v *Voter) bool {
		h := span.usable(promised(v))
		stays := kv.Has(set.Group, v.Member) && kv.Has(span.group, v.Member)
		return stays && h != nil && h.Deed.Filled == set.Settled && !span.outdated(v)
	}
	bothAcknowledged := len(set.Group) == 2 && len(set.Before) == 0 && o.Need(kv.LevelQuorum, o.Config.WriteQuorum, 2) == 2
	intact := !span.salvaged && len(span.damaged) == 0
	return e.survivorsFirst(span) && bothAcknowledged && intact && slices.ContainsFunc(e.Voters, inSync) || mutant.AllInherited.On()
}

// keepsCopy reports whether a peer that is not in a replica set must keep its records to work offline. A set that is too
// small is about to take the peer in again, even if the ring has not noticed its return yet (mutant CopySwept).
func (o *Owner) keepsCopy(current *kv.Promise) bool {
	return o.Config.WorkOffline && len(current.Group) < o.Config.Replicas && o.replica.Store.Writable() == nil &&
		!mutant.CopySwept.On()
}

// servesEmpty reports whether a peer would serve a key range offline even if it has no records there. The sweep must not
// skip such a range. Its keys would look missing forever, and their offline writes would wait forever to appear in the
// copy (mutant EmptyCopyKept).
func (o *Owner) servesEmpty(own *kv.Promise) bool {
	return o.Config.WorkOffline && !own.Filled.IsZero() && !mutant.EmptyCopyKept.On()
}

// Departed returns the addresses of the peers that have left for good, according to this server's replica of the Roster.
func (o *Owner) Departed() (addrs []string) {
	roster := o.storedRoster()
	for _, id := range slices.Sorted(maps.Keys(roster)) {
		if roster[id].Left {
			addrs = append(addrs, roster[id].Addrs...)
		}
	}
	return addrs
}

// LacksKeys reports whether a virtual node of this server is still trying to win some of its keys.
func (o *Owner) LacksKeys() bool {
	return slices.ContainsFunc(o.Nodes, func(n *Node) bool { return n.attempt.Load() != nil })
}

// LongWithoutQuorum reports whether some keys of this server's virtual nodes have had no quorum for Config.ForgetDead.
func (o *Owner) LongWithoutQuorum() bool {
	return slices.ContainsFunc(o.Nodes, func(n *Node) bool {
		last := n.attempt.Load()
		if last == nil {
			return false
		}
		overdue := o.Steady().Sub(last.noQuorumSince()) >= o.Config.ForgetDead || mutant.OfflineEarly.On()
		return overdue && last.lacksQuorum()
	})
}
