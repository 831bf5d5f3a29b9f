package owner

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file protects a key range from a replica that starts from an old snapshot of its disk. Such a replica has its
// old identity, but may have forgotten deletes, writes and promises. The full argument for the following rules is in
// docs/decisions/0033-outdated-disks.md.
//
//  1. An owner purges a tombstone only under a ballot that is newer than the tombstone. A snapshot that lacks the
//     tombstone thus has the records of an older ballot, which are overwritten and never merged. Otherwise the deleted
//     value would come back (mutant PurgeUnelected).
//  2. Before the purge, every replica records that all replicas are in sync under that ballot (Promise.Synced), and
//     later elections inherit this record. A replica that then reports an older ballot is outdated. Without the record,
//     nothing would reveal the rollback (mutants SyncedUnrecorded and SyncedUninherited).
//  3. An election needs enough voters that are not outdated. Otherwise the only voter that its majority shares with the
//     majority of a write could be the one that has forgotten the write (mutant OutdatedVotes).
//  4. An owner refills an outdated replica only after the other replicas have confirmed that it is still the owner.
//     Otherwise a deposed owner could regain a majority through the forgotten promise (mutant RefillUnconfirmed).

// errOutdated is why an outdated replica does not count toward a quorum.
var errOutdated = errlike.New(kv.ErrNotFilled, "the replica has started from an outdated disk snapshot or has set its records aside, and counts again once the other replicas have refilled it")

// outdates reports whether a promise proves that the disk of replica m was rolled back, given m's own promise. It does
// not apply to a server that has left the replica set. Such a server drops its records on purpose, although
// SyncedMembers lists it until the next election.
func outdates(promise *kv.Promise, m kv.Member, own *kv.Promise) bool {
	isReplica := kv.Has(promise.Group, m) || kv.Has(promise.Before, m)
	return isReplica && kv.Has(promise.SyncedMembers, m) && promise.Synced.Newer(own.Filled)
}

// purgeLimit returns Range.purgeLimit for an election that has just merged the records. Later writes get newer
// versions, except that a retry can keep the version of its first attempt. The margin covers such retries.
func (o *Owner) purgeLimit() uint64 {
	o.replica.Clock.ExpiryTime() // advances Last to the current time, if the clock can be trusted
	last := o.replica.Clock.Last.Load()
	margin := min(replica.RequestMemory+replica.RequestDelay, o.Config.TombstoneGrace/4)
	return last - min(last, hlc.SpanOf(margin))
}

// mayPurge reports whether a tombstone was written before the range's ballot was elected. Every replica that is in sync
// under that ballot has then received the tombstone.
func (rng *Range) mayPurge(t kv.Entry) bool {
	if mutant.PurgeUnelected.On() || mutant.TombstoneUnconfirmed.On() {
		return true
	}
	return max(t.Version.Time, rng.Node.owner.replayed.Load()) < rng.purgeLimit || len(rng.Group) == 1
}

// renewForPurge re-elects the virtual nodes whose ballots are older than a tombstone that is due in the next round of
// Collect. One election covers nearly all existing tombstones, so a node needs about two elections per grace period.
//
// The tombstone may lie in any key range. A snapshot that is outdated in one range is outdated in all, and the new
// ballots also expose it in the ranges that have nothing to purge.
func (o *Owner) renewForPurge(ctx context.Context, poll *gracePoll, now time.Time) {
	ranges := slices.DeleteFunc(slices.Clone(o.Ranges.All()), func(rng *Range) bool {
		return len(rng.Group) == 1 || !poll.reached(rng)
	})
	due := hlc.WallOf(now.Add(o.CollectInterval()*5/4 - poll.grace)) // the interval is jittered by a quarter
	ranges = slices.DeleteFunc(ranges, func(rng *Range) bool { return rng.purgeLimit >= due })
	var newest kv.Entry
	blocked := func(rng *Range) bool { return !newest.Version.IsZero() && !rng.mayPurge(newest) }
	unblocked := func(rng *Range) bool { return !blocked(rng) }
	// Bound: each iteration advances by one page of the tombstones that are due.
	for after := (kv.Entry{}); ctx.Err() == nil && slices.ContainsFunc(ranges, unblocked); {
		page, err := o.replica.Store.Tombstones(due, after, o.Config.BatchRecords)
		if err != nil || len(page) == 0 {
			break
		}
		after = page[len(page)-1]
		for _, t := range page {
			if !o.retains(t, now.Add(o.CollectInterval())) {
				newest = t
			}
		}
	}
	for _, n := range o.Nodes {
		if o.Ready() && slices.ContainsFunc(ranges, func(rng *Range) bool { return rng.Node == n && blocked(rng) }) {
			_ = n.renewInSync(ctx) // the next round tries again
		}
	}
}

// recordSynced checks that all replicas are in sync under the range's ballot, and has each of them store that fact in
// Promise.Synced. It reports whether all have stored it. This server stores it last, so its own promises show whether
// any work is left.
func (rng *Range) recordSynced(ctx context.Context) bool {
	o := rng.Node.owner
	own, err := rng.promises()
	if err != nil {
		return false
	}
	var promises []kv.Promise
	for _, promise := range own {
		if promise.Synced != rng.Ballot {
			result := rng.result(promise)
			result.Synced, result.SyncedMembers = rng.Ballot, rng.Group
			promises = append(promises, result)
		}
	}
	if len(promises) == 0 || len(rng.Group) == 1 || mutant.SyncedUnrecorded.On() {
		return true
	}
	filled := rng.countOthers(func(m kv.Member) error {
		resp, err := o.replica.CallGrant(ctx, m, kv.Ballot{}, []ring.Arc{rng.Arc})
		if slices.ContainsFunc(resp.Holdings, func(h kv.Holding) bool { return h.Deed.Filled != rng.Ballot }) {
			return kv.ErrNotFilled
		}
		return err
	})
	if filled < len(rng.Group)-1 {
		return false
	}
	stored := rng.countOthers(func(m kv.Member) error { return o.replica.CallSettle(ctx, m, promises) })
	if stored < len(rng.Group)-1 {
		return false
	}
	err = o.replica.Settle(ctx, kv.Member{}, promises)
	return err == nil
}

// recordSyncedEarly runs recordSynced after a repair, for the ranges that may never have a tombstone to purge. It does
// nothing while the store has no tombstones.
func (n *Node) recordSyncedEarly(ctx context.Context, owned []*Range) {
	if n.owner.polled.Load() == nil {
		return
	}
	for _, rng := range owned {
		if !slices.ContainsFunc(rng.Group, func(m kv.Member) bool { return n.absent(m, n.owner.Steady()) > 0 }) {
			rng.recordSynced(ctx) // the next repair tries again
		}
	}
}

// countOthers calls f concurrently for each of the other replicas, and returns how many calls succeed.
func (rng *Range) countOthers(f func(m kv.Member) error) (succeeded int) {
	others := rng.Group[1:]
	rng.Node.owner.Runtime.Gather(len(others), func(i int) error {
		return f(others[i])
	}, nil, func(_ int, err error) (enough bool) {
		if err == nil {
			succeeded++
		}
		return false
	})
	return succeeded
}

// isOutdated reports whether this server's promises prove that the disk of replica m was rolled back.
func (o *Owner) isOutdated(m kv.Member, holdings []kv.Holding) bool {
	return slices.ContainsFunc(holdings, func(h kv.Holding) bool {
		return slices.ContainsFunc(o.replica.Promises.Within(h.Deed.Arc), func(promise kv.Promise) bool {
			return outdates(&promise, m, &h.Deed)
		})
	})
}

// checkRefill returns errOutdated unless an outdated replica may be refilled. The replica may have forgotten its
// promise to a newer owner, so at least half of the replicas must confirm this server's ballot without being outdated.
// Half is enough, because any half of the replicas overlaps the majority that a newer owner would have needed.
func (rng *Range) checkRefill(ctx context.Context) error {
	o := rng.Node.owner
	confirmed := rng.countOthers(func(m kv.Member) error {
		resp, err := o.replica.CallGrant(ctx, m, kv.Ballot{}, []ring.Arc{rng.Arc})
		superseded := slices.ContainsFunc(resp.Holdings, func(h kv.Holding) bool { return h.Deed.Promised.Newer(rng.Ballot) })
		if superseded || o.isOutdated(m, resp.Holdings) {
			return errSuperseded
		}
		return err
	})
	if 2*(1+confirmed) < len(rng.Group) && !mutant.RefillUnconfirmed.On() {
		return errOutdated
	}
	return nil
}

// reportOutdated calls Events.Outdated, unless the replica has given up its records, after a forced election or a change
// of the set that this server has missed. It counts as outdated too, but its disk is fine (mutant RetiredReported).
func (o *Owner) reportOutdated(m kv.Member, arc ring.Arc, holdings ...kv.Holding) {
	retired := slices.ContainsFunc(holdings, func(h kv.Holding) bool {
		return h.Deed.Filled.IsZero() && !h.Deed.Settled.IsZero() && !mutant.RetiredReported.On()
	})
	if o.Events.Outdated != nil && !retired {
		o.Events.Outdated(kv.RefOf(m), arc)
	}
}

// reportOutdatedVoters leaves out the voters that have responded only to the survey. Another election may have filled them
// since, and the promises of the other voters would then make them look outdated.
func (e *Election) reportOutdatedVoters(span *Span) {
	for _, v := range e.Voters {
		if h := span.holdingFrom(v.granted); h != nil && span.outdated(v) {
			e.Node.owner.reportOutdated(v.Member, span.Arc, *h)
		}
	}
}

// outdated reports whether a voter's disk was rolled back, according to the newest promise for the span.
func (span *Span) outdated(v *Voter) bool {
	h := span.latestHolding(v)
	return h != nil && outdates(&span.newest, v.Member, &h.Deed) && !mutant.OutdatedVotes.On()
}

func (span *Span) latestHolding(v *Voter) *kv.Holding {
	return cmp.Or(span.holdingFrom(v.granted), span.holdingFrom(v.Seen))
}

// halfUpToDate reports whether at least half of a replica set has responded and is not outdated. Every majority
// overlaps that half, so some voter remembers each write and each promise that a majority has stored.
func (e *Election) halfUpToDate(span *Span, group []kv.Member, responded func(v *Voter) bool) bool {
	n := 0
	for _, m := range group {
		if slices.ContainsFunc(e.Voters, func(v *Voter) bool { return v.Is(m) && responded(v) && !span.outdated(v) }) {
			n++
		}
	}
	return 2*n >= len(group)
}

// inheritedSynced returns the fields Synced and SyncedMembers for the result of an election. It leaves out servers that
// are no longer replicas, because they drop their records and may be added again later.
func (span *Span) inheritedSynced() (kv.Ballot, []kv.Member) {
	promise := &span.newest
	members := slices.DeleteFunc(slices.Clone(promise.SyncedMembers), func(m kv.Member) bool {
		return !kv.Has(promise.Group, m) && !kv.Has(promise.Before, m)
	})
	if len(members) == 0 || mutant.SyncedUninherited.On() {
		return kv.Ballot{}, nil
	}
	return promise.Synced, members
}
