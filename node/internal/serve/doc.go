// Package serve executes client operations. It runs an operation on the owner of its key, forwards it to that owner,
// or answers a read directly from nearby replicas. Start reading at Server.Do, and then at loop.go.
//
// # Relation to Paxos
//
// The servers that store a key are its replica set, and the owner is the leader of that set. Package owner runs phase 1
// of Paxos, once for a whole key range, and hands this package an owner.Range with the ballot that it has won. This
// package runs phase 2: it sends records to the replicas under that ballot. Package replica is the acceptor.
//
// There is no replicated log. Each key has one record, which holds its whole state and a version, and a write replaces
// that record. A record is committed once a quorum has stored it durably under one ballot.
//
// This package relies on two guarantees of the packages below it:
//
//   - A replica that has promised a ballot rejects the reads and writes of all older ballots.
//   - Before a new owner serves a key, the owner and a quorum have the newest committed record of that key, or a later
//     one. An uncommitted record is either adopted by the election, or is discarded and never returns.
//
// # Invariants
//
// The following holds at the consistency levels quorum and all. Level one gives up linearizability.
//
//  1. Each new write gets a version that is newer than the one in the owner's store, and a replica keeps only the
//     newest version that the owner has sent it. The versions therefore order the writes of a key.
//  2. A write is acknowledged only when its record, or a newer one, is committed and is in the owner's own store
//     (commit.succeeded). If that store lacks a record that another may have, the owner resigns (commit.resign). For a
//     large transaction, that record may be its journal (journal_reply.go).
//  3. A response reveals only committed records. This applies to gets, and also to failed conditions
//     (turn.checkRefusal) and to the replies of programs (turn.commitCell).
//  4. A request takes effect at most once, however often it is retried and whichever owners its attempts reach. If the
//     owner cannot tell whether an earlier attempt took effect, it returns kv.ErrUnknown instead of guessing.
//     Server.askWitnesses describes the one exception, which does not concern programs.
//  5. The owner reports that a write was not applied only if no store has its record (commit.failure).
//  6. No operation sees a part of a transaction (journal.go).
//  7. A key or a hash tag has one turn at a time, which lasts until its records have committed or failed (loop.go).
//
// # Why a read is linearizable
//
// A read must return a record that meets two conditions. The record must be committed, so that no later read can return
// an older one. And it must be at least as new as every record that was committed before the read began, which by
// invariants 2 and 3 includes everything that any client had seen by then. There are three kinds of read, and each
// falls back to the next. None of them uses a lease.
//
//   - A near read (near.go) asks a quorum directly, without the owner. It succeeds only if all of those replicas have
//     the same version under the same ballot, and none has promised a newer ballot. Their agreement shows that the
//     record is committed. Any newer commit or election would have involved one of them, so the record is current.
//   - A confirmed read (confirm.go) returns the record in the owner's store. The owner has no unfinished write of the
//     key, so that record is committed, and is the newest under the owner's ballot. After the read has begun, a quorum
//     confirms that it has promised no newer ballot, so no other owner has committed anything.
//   - A gathered read (gather.go) fetches the records of a quorum under the owner's ballot, and picks the newest. That
//     quorum overlaps the quorum of every commit and every election, so the record is current. The owner commits the
//     record, by writing it back to the replicas that lack it, before it returns the record.
//
// # Why a retried LPOP pops once
//
// A command such as LPOP runs at the owner as a program (program.go). Its sender gives it a request ID, and repeats
// that ID in every retry. The owner runs the programs of a key in batches called turns, one turn at a time (turn.go):
//
//  1. The turn reads the key's committed record, which holds both the list and the receipts of recent programs. A
//     receipt is a request ID with the reply that the request got.
//  2. If the record has a receipt for the request, the owner returns the stored reply (turn.deduplicate).
//  3. Otherwise the program runs. The owner puts the shortened list and a new receipt into one record, and commits that
//     record. It replies only after the commit.
//
// The pop and its receipt are in the same record, so a failover keeps both or loses both. If it keeps them, the retry
// ends at step 2. If it loses them, the pop was never committed or visible, and the retry is the only pop.
// retry_program.go covers delayed attempts and dropped receipts. One exception remains: a cache can purge an evicted
// key's tombstone, and the receipt in it, while the first attempt is still in the network. If the key also changes its
// owner, that attempt pops again.
//
// Writes that are not programs use other evidence (retry_write.go). docs/internals/retries.md relates all of these
// mechanisms, and describes their exceptions.
//
// # Files
//
// In identifiers, a Group is a replica set, a Member is a replica, a place is a position on the ring, and a Node is a
// virtual node. A comment that names a mutant refers to a switch in package mutant, which disables the rule so that a
// test can show what goes wrong without it. A comment that starts with "Bound:" explains why a loop terminates.
//
// Accepting and forwarding operations:
//
//	server.go          the Server and its state
//	serve.go           Do and Serve, the entry points for single operations
//	dobatch.go         DoBatch and DoEach, which send one message to each owner
//	validate.go        checks of an operation's arguments
//	route.go           finding the owner, and forwarding to it
//	dispute.go         verifying an owner's report of a missing quorum
//	unavailable.go     the cache of key ranges without a quorum
//	unresponsive.go    failing fast when an owner does not respond
//
// The owner's loop:
//
//	job.go             Submit, and an operation from its arrival on
//	loop.go            the rounds in which queues get their turns
//	turn.go            the steps of a turn
//	cells.go           the keys as a turn sees them
//	values.go          limiting the memory for the values that writes replace
//	divided.go         hash tags that a damaged key range divides
//	record.go          building the next record of a key
//	batch.go           sending the records of a round to the replicas
//	commit.go          the outcome of a list of records, and whether a failed write may have been applied
//	spare.go           holding the message for the slower replica
//	outbox.go          delivering answers
//	reuse.go           reusing the memory of jobs, turns and batches
//
// Reads:
//
//	near.go            near reads
//	near_plan.go       the choice of replicas for near reads
//	near_postpone.go   near reads that wait for memory
//	read.go            the owner's choice between the next two kinds
//	confirm.go         confirmed reads
//	gather.go          gathered reads, and read repair
//	read_budget.go     limiting the bytes of a batch of gets
//	read_one.go        reads at level one
//	watch.go           watches of a key
//	watchprefix.go     watches of a prefix
//	listing.go         the lists of keys for scans and prefix watches
//	listing_skip.go    skipping the records of other databases
//	count.go           the numbers of keys, for DBSIZE
//	replicas.go        the number of replicas that have all earlier writes, for WAIT
//	snapshot.go        snapshots of the whole ring
//
// Writes:
//
//	write.go           single-key writes
//	load.go            the records of a snapshot that is being restored
//	replay.go          the records that a returning peer gives back, with replay_send.go
//	deadline.go        write deadlines
//	capacity.go        full stores
//	cache.go           databases with a size bound
//	changefeed.go      reporting changes, for keyspace notifications and client tracking
//
// Transactions and programs:
//
//	txn.go               transactions on the keys of one hash tag
//	program.go           running and committing programs
//	view.go              the Runner's access to keys and pages
//	checkpoint.go        removing the log from the head of a large collection
//	journal.go           committing several keys atomically
//	journal_encoding.go  the format of a journal
//	journal_staged.go    journals that are too large for one record
//	journal_reply.go     answering a large transaction before all of its keys are written
//	journal_recover.go   completing a journal after a failure
//	journal_keys.go      reading the keys of a journal for a listing
//	journal_format7.go   journals in a ring with servers that know only data format 7
//
// Recognizing retries:
//
//	retry_write.go     the decision for a single-key write, with retry_overwritten.go
//	retry_recall.go    asking the replicas' request tables
//	retry_trace.go     searching the replicas' outcome logs
//	retry_txn.go       the decision for a transaction
//	retry_program.go   the decision for a program
//	retry_purged.go    the evidence that a cache has purged early
//	receipts.go        the table of receipts, and its encoding
//	receipts_blobs.go  replies that are too large for a receipt
//
// The files state_*.go hold the data structures that need a mutex.
package serve
