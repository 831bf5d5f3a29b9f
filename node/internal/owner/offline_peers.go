package owner

import (
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// This file has the rules that Config.WorkOffline adds to elections and sweeps. Package setaside does the offline work.

// mayOutrankQuorum reports whether a forced election could outrank replicas that have kept their quorum. They would set
// their records aside, and serve older values until the end of their replay. Peers that can work offline wait instead.
//
// Only a silent majority can have a quorum. It may have dropped every voter, so a small ring never gives up on one, and
// each of its peers has a copy to work with (mutant SmallRingOutranked). A large ring must replace such replicas without
// an operator. It does so only on the side that has stayed, and not among peers that return (mutant ReturnedOutranks).
func (e *Election) mayOutrankQuorum(span *Span) bool {
	o := e.Node.owner
	if !o.Config.WorkOffline {
		return false
	}
	silent := func(m kv.Member) bool {
		return !slices.ContainsFunc(e.Voters, func(v *Voter) bool { return v.Process == m.Process && v.Seen != nil })
	}
	group := span.newest.Group
	if len(group) > 0 && !kv.Most(group, silent) && !kv.Most(span.newest.Before, silent) {
		return false
	}
	small := len(group) > 0 && len(group) < o.Config.Replicas && !mutant.SmallRingOutranked.On()
	returned := !o.neighbors.verdict().stayed && !mutant.ReturnedOutranks.On()
	return small || returned
}

// keepsCopy reports whether a peer that is not in a replica set must keep its records to work offline. A set that is too
// small is about to take the peer in again, even if the ring has not noticed its return yet (mutant CopySwept).
func (o *Owner) keepsCopy(current *kv.Promise) bool {
	return o.Config.WorkOffline && len(current.Group) < o.Config.Replicas && o.replica.Store.Writable() == nil &&
		!mutant.CopySwept.On()
}

// LongWithoutQuorum reports whether some keys of this server's virtual nodes have had no quorum for Config.ForgetDead.
func (o *Owner) LongWithoutQuorum() bool {
	return slices.ContainsFunc(o.Nodes, func(n *Node) bool {
		last := n.attempt.Load()
		if last == nil {
			return false
		}
		overdue := o.Steady().Sub(last.noQuorumSince()) >= o.Config.ForgetDead || mutant.OfflineEarly.On()
		return overdue && len(closedIn(last.err)) > 0
	})
}
