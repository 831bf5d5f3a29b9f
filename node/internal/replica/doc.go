// Package replica is the Paxos acceptor. It holds the server's promises, and checks an owner's ballot before that owner
// reads or writes the store. It does not know which virtual node should own a key range. Package owner is the proposer,
// and its package comment argues why the protocol as a whole is safe.
//
// Start with Replica.Grant, which promises a ballot, and Replica.Accepts, which rejects a deposed owner.
//
// # Relation to Paxos
//
// A server keeps one kv.Promise for each key range, instead of acceptor state for each key.
//
//	Paxos                      this code
//	highest promised ballot    Promise.Promised
//	last accepted ballot       Promise.Filled: the ballot of the owner that last synchronized the range
//	last accepted value        the records of the range in the store
//	configuration              Promise.Group and Promise.Before, from the election Promise.Settled
//	promise (phase 1b)         Replica.Grant
//	accept (phase 2b)          Replica.Fill and Replica.Settle for the records that an election has adopted,
//	                           and Replica.Exchange for each later write
//
// # Invariants
//
// Each invariant names the mutants (package mutant) that break it. The functions that enforce it explain what would go
// wrong.
//
//  1. Promise.Promised never decreases, and the server rejects reads and writes with an older ballot (PromiseIgnored,
//     ConfirmSuperseded, FirstBallotForAll).
//  2. An owner's reads and writes are accepted only if Promise.Filled is that owner's ballot (UnfilledCount).
//  3. Grant responds only after the promise is on disk, and after every write that the promise forbids, but that
//     passed the ballot check earlier, has been stored (GateOpen, BulkUnawaited).
//  4. Only the candidate whose ballot is currently promised can replace the records of a range (FillUnpromised).
//  5. A server that may have lost promises is a different replica from then on (SameAfterLoss). A key range in which it
//     has lost records proves nothing until it has been refilled; see damage.go.
//  6. A record counts toward the quorum of a read only when it is as durable as an acknowledged write (ReadUnsynced).
//  7. A server remembers the request ID of every record that it receives, or else admits that it may have missed or
//     forgotten the request (RequestsLeft, NewcomersWitness). Owners rely on this to recognize retries.
//
// # Files
//
// The acceptor:
//
//	replica.go         the Replica type
//	identity.go        which replica this server is
//	acceptor.go        promises, election results and the ballot check
//	exchange.go        batches of writes and reads from owners
//	records.go         other access to the store under a ballot
//	fill_bulk.go       storing the large batches of a bulk copy
//	probe.go           the status that a server reports to its peers
//	handle.go          the remaining RPC handlers
//	call.go            RPCs to other replicas
//	start.go           the forms of those RPCs that do not block
//	nearread.go        votes in reads that bypass the owner, and listvotes.go those in listings
//	state_promises.go  the table of promises
//	state_inflight.go  the barrier between store accesses and new promises
//	state_bulk.go      the same for copies and drops, which delay only the promises for their own keys
//
// The store:
//
//	watches.go         the calls that write to the store, and the watches that they wake
//	damage.go          key ranges that have lost records to corruption, with state_refills.go
//	durable.go         whether a visible record has been synced, with state_unsynced.go
//	state_underway.go  which keys have a write in flight at the owner
//	prefetch.go        preparing a batch of reads, and whether it would wait for a disk
//	reserve.go         writing to a store that is full
//	expiry.go          TTLs
//	position.go        the ring positions of received keys
//	outline.go         hashes for package reconcile
//	clock.go           restoring the version clock after a restart
//
// Recognizing retries:
//
//	state_requests.go  the versions of recent requests, with requesttable.go
//	witness.go         how far back that memory reaches, with state_witness.go
//	disposable.go      which tombstones may be purged early, and how far those purges have come
//	state_outcomes.go  the outcomes of recent writes to busy keys, with state_links.go and trace.go
package replica
