// Package owner is the Paxos proposer. It gets the server's virtual nodes elected as owners of key ranges, moves each
// range to the replica set that the ring prescribes, repairs replicas, and drops records that belong on other servers.
// Package replica is the acceptor. Package serve executes client operations on the ranges that this package has won.
//
// Start with Election.run. Node.takeOver leads to it when the ring assigns keys to a virtual node, and
// Node.maintainGroup leads to it when a replica set has to change.
//
// # Relation to Paxos
//
// The protocol is Multi-Paxos without a log. Each key is a register, and one run of phase 1 covers all keys of a range.
//
//	Paxos                      this code
//	proposer, leader           a virtual node: the candidate in an Election, and then the owner of a Range
//	acceptors                  the servers of the range's replica set (Group)
//	ballot number              kv.Ballot
//	acceptor state             kv.Promise, one for each key range, and the records in the store
//	prepare (phase 1a)         Election.gatherPromises
//	promise (phase 1b)         replica.Replica.Grant, which raises Promise.Promised
//	last accepted ballot       Promise.Filled, one for the whole range
//	choosing the value         Election.merge, which adopts the records with the newest Promise.Filled
//	proposing that value       Election.install, which copies those records to the replicas
//	accept (phase 2)           each later write: package serve sends it, and replica.Replica.Accepts checks it
//	reconfiguration            an election whose result names a new replica set (Promise.Group, Promise.Before)
//
// The Chord ring only suggests which virtual node should run an election, and which servers should be replicas. The
// votes come from the replica set that the previous election chose. A wrong view of the ring can therefore cause
// needless elections, but cannot lose a write.
//
// # Invariants
//
//  1. Once a candidate has a quorum of promises for a key, no quorum accepts any further read or write of that key
//     under an older ballot.
//  2. An owner's store contains every record that a quorum has accepted under an older ballot, or a later record of the
//     same key, unless the record was a tombstone and has been purged.
//  3. A virtual node serves a range only after every later election is certain to learn of its ballot, its replica set
//     and its records.
//  4. A replica set undergoes one change at a time, so an election never depends on more than two sets.
//  5. A server keeps its promise for a key range even after it has dropped the range's records.
//
// # Why an election loses no write
//
// Suppose that an owner with ballot t has acknowledged a write, and that a candidate then wins with the next ballot, u.
// Each step below names the mutants (package mutant) that break it.
//
// The candidate finds the replica set of t, even if it starts from an older set. Before t served, a majority of the
// previous set had stored the new set (OldNotTold), and servers never forget that (GroupForgotten, PromiseForgotten,
// SameAfterLoss). The candidate's majority of the previous set overlaps that majority, so a voter reports the set of t.
// The same reasoning leads through any number of earlier sets. While a change is unfinished, the candidate needs
// majorities of both sets (OneMajority), and completes that change before it starts another (UnfinishedIgnored).
//
// The candidate finds the write. A majority of the set stored the write, and a majority promised u, so one replica did
// both. That replica stored the write first, because it rejects t after the promise (PromiseIgnored), and because the
// promise waits for the writes that it has already admitted (GateOpen). The replica was in sync with t, or it would
// have rejected the write (UnfilledCount). The merge uses all voters that were in sync with the newest ballot, and no
// others (NewestWins). That ballot is t, or the ballot of a failed candidate that obtained its records in the same way.
// The election fails if such a voter loses its disk before the merge has read it (VoterUnchecked).
//
// The old owner cannot interfere afterward. Each of its quorum reads and writes needs a majority, and every majority
// now contains a replica that rejects t. The new owner serves only after a majority has stored the merged records under
// u (OwnerUnfilled), so the argument holds again for the next election. No step depends on a clock or a timeout.
//
// The same argument protects a record that a read has returned, because a quorum read returns only a record that a
// majority has stored. Package serve explains how it ensures that.
//
// The argument covers writes that a quorum has synced to disk. It does not cover a forced election (recover.go), which
// gives up the missing replicas on purpose. The file outdated.go extends it to a replica whose disk was rolled back,
// and election_damage.go to one that has lost records to corruption.
//
// # Why an election is short
//
// Clients wait from the promises until the result is stored, so records are copied before that, by the serving owner.
// It fills a candidate (HandoverNever) or a new replica under its own ballot, forwards the new writes (FeedNever), and
// compares once more (FillUncompared). If the owner is gone, a replica takes its place for that time (InterimNever).
// Before an election whose time it can choose, an owner synchronizes the replicas that are behind (MissedUncounted,
// RenewBehind). Clients wait for a long copy only if every majority needs its recipient, or if no owner can fill it.
//
// These rules leave the argument above intact. A server that is being filled has an older Promise.Filled than a ballot
// that has won, so no merge uses its records. learner_model_test.go checks the fill itself.
//
// # Files
//
// Elections:
//
//	owner.go             Owner and Node, and the callbacks from the ring and the local replica
//	takeover.go          when a virtual node runs an election, and how it retries
//	election.go          the steps of an election, in order
//	election_prepare.go  finding the replicas, and phase 1
//	election_spans.go    dividing the key range wherever the voters' states differ
//	election_quorum.go   which voters form a quorum
//	election_defer.go    not deposing a better owner
//	election_handover.go waiting until another server has filled the candidate
//	handover.go          filling a candidate, and serving as the interim owner
//	successors.go        waiting until the next owners no longer need this server
//	election_merge.go    adopting the newest records
//	election_damage.go   voters that have lost records to corruption
//	election_install.go  storing the records and the result on the replicas
//	reconfigure.go       choosing and changing the replica set
//	bootstrap.go         the first owners of a new ring
//	recover.go           when an election is forced
//	election_forced.go   continuing with the surviving replicas, or with none
//	election_peers.go    waiting for peers, and continuing with an older copy
//	neighbors.go         keeping a server that is cut off from giving up on the ring
//	lineage.go           the return of replicas that were given up
//	lineage_peers.go     when those replicas have all returned
//	redirect.go          the response to a request for a key that this server does not own
//	unavailable.go       the errors for key ranges without a quorum
//
// Maintenance:
//
//	repair.go            the repair loop of a virtual node
//	repair_replica.go    synchronizing one replica
//	repair_concurrent.go synchronizing all replicas at once in a peer-to-peer ring
//	repair_behind.go     replicas that have missed many writes
//	feed.go              forwarding new writes to a server that is being filled
//	grace.go             how long to wait for a replica that is down
//	corruption.go        restoring records that the local store has lost
//	divided.go           keeping a hash tag together around a damaged key range
//	sweep.go             dropping records that belong on other servers
//	tombstones.go        purging tombstones
//	tombstones_early.go  purging the tombstones of a cache before the grace period has passed
//	tombstones_grace.go  which tombstone grace period is in effect
//	drop.go              dropping a replica that is down before tombstones fill the stores
//	drop_peers.go        dropping a silent replica from a peer-to-peer ring
//	outdated.go          replicas that start from an old disk snapshot
//	expiry.go            notifications of expired keys
//
// Reports, and state that is protected by locks:
//
//	caughtup.go          whether the server verifiably owns all of its keys
//	snapshot.go          whether a range can be part of a snapshot of the ring
//	readiness.go         the checks behind the readiness probe
//	repair_status.go     the progress of repairs
//	listing.go           listing keys for scans
//	state_ranges.go      the ranges that the server owns
//	state_sync.go        which replicas are in sync, and which are down
//	state_missed.go      how many writes each replica has missed
//	state_feeds.go       the backlogs of forwarded writes
//	state_handovers.go   the tasks that run for candidates
//	state_neighbors.go   the neighbors that the server knew, and whether it reaches most of them
//	state_repairs.go     the queue of virtual nodes that are waiting to repair
package owner
