package mutant

// Mutant is a deliberate bug that disables one safeguard of a server. The comment of each constant describes the faulty
// behavior, and the code that calls its On method explains the safeguard. Package ring has its own mutants for the
// decisions of the ring protocol.
type Mutant uint8

const (
	_ Mutant = iota
	// AdoptUnasked: stabilization adopts a closer successor without checking that it is alive, as the original Chord
	// paper does.
	AdoptUnasked
	// RoundsOverlap: a node runs several rounds of stabilization at the same time.
	RoundsOverlap
	// JoinFar: a joining node adopts the predecessor that its successor has reported, although other nodes have joined
	// between the two since.
	JoinFar
	// ServeEarly: a joining node serves its key range before its successor has accepted it as predecessor.
	ServeEarly
	// AvoidNone: a lookup does not remember which nodes have failed to respond.
	AvoidNone
	// HealNever: a server does not search for other rings that have split off from its own.
	HealNever
	// CheckRarely: a node runs only the routine ring checks, and none after its neighbors have changed.
	CheckRarely
	// ShortcutNever: stabilization ignores closer nodes that the same server hosts or that gossip has announced.
	ShortcutNever
	// DeferNever: a candidate deposes an owner that responds and is closer to the keys.
	DeferNever
	// OutvotedKept: a node that has stepped aside keeps ranges whose ballot no quorum accepts.
	OutvotedKept
	// DisputeNever: a forwarding server passes on an owner's report of a missing quorum without verifying it.
	DisputeNever
	// AckEarly: a write is acknowledged when one replica fewer than required has stored it.
	AckEarly
	// AckOwnLate: a write is acknowledged when enough replicas have stored it, even if the owner has not.
	AckOwnLate
	// VersionBelow: an owner assigns a version without regard to the stored version, and also forgets the versions that
	// it assigned before a restart. The mutant disables both safeguards, because either one keeps a server's versions
	// increasing.
	VersionBelow
	// RetryAnew: an owner executes a retried request as if it were new.
	RetryAnew
	// ReadUnrepaired: a read does not send the newest record to the replicas that lack it.
	ReadUnrepaired
	// RepairNever: repair reports the replicas as in sync without comparing them.
	RepairNever
	// TombstoneEarly: a replica drops a tombstone as soon as it has stored it.
	TombstoneEarly
	// TombstoneUnconfirmed: an owner purges tombstones that not all replicas have stored. It includes PurgeUnelected,
	// because an election also brings the tombstones to all replicas.
	TombstoneUnconfirmed
	// HistoryForgotten: an owner ignores the History that the previous owner has stored with a key.
	HistoryForgotten
	// ExpiryIgnored: a read returns an expired value until the store has removed it.
	ExpiryIgnored
	// ExpiryLost: repair sends records without their expiry time.
	ExpiryLost
	// LeaveBare: a server leaves the ring before other servers have its records.
	LeaveBare
	// ClockForgotten: a restarted server forgets the upper bound on the versions that it has assigned.
	ClockForgotten
	// ResumeAny: after the whole ring was stopped, each server starts alone instead of waiting for the others.
	ResumeAny
	// PurgeUnelected: an owner purges tombstones that were written under its current ballot.
	PurgeUnelected
	// SyncedUnrecorded: an owner purges tombstones without recording that all replicas are in sync.
	SyncedUnrecorded
	// SyncedUninherited: an election does not inherit the record that all replicas were in sync (Promise.Synced).
	SyncedUninherited
	// OutdatedVotes: a replica whose disk was rolled back counts in elections like any other.
	OutdatedVotes
	// RefillUnconfirmed: an owner refills a replica whose disk was rolled back without confirming that it is still the
	// owner.
	RefillUnconfirmed
	// SettledAlone: a server reports that its replicas are in sync as soon as those of its own key ranges are.
	SettledAlone
	// DeadlineIgnored: an owner begins a write although its deadline has passed.
	DeadlineIgnored
	// SnapshotUnpaused: an owner keeps committing while the other owners open their views for a snapshot.
	SnapshotUnpaused
	// OfflineRefusalsTrusted: with Config.WorkOffline, a neighbor that refuses connections counts as stopped.
	OfflineRefusalsTrusted
	// EmptyCopyKept: with Config.WorkOffline, the sweep skips the empty key ranges of a former replica.
	EmptyCopyKept
	// SurvivorsLast: with Config.WorkOffline, the candidate of a forced election stores its result before the old replicas.
	SurvivorsLast
	// ResultUnbacked: that candidate sends its result to the old replicas before any server has stored its records.
	ResultUnbacked
	// PromiseIgnored: a replica accepts an owner's reads and writes although it has promised a newer ballot.
	PromiseIgnored
	// RetiredReported: a replica that has set its records aside is reported as an outdated disk.
	RetiredReported
	// PromiseForgotten: a server forgets its whole promise for a key range when it drops the range's records.
	PromiseForgotten
	// GroupForgotten: a server forgets the replica set of a key range when it drops the range's records.
	GroupForgotten
	// SameAfterLoss: a server that has lost its data counts as the same replica as before.
	SameAfterLoss
	// OneMajority: during an unfinished change of the replica set, a candidate needs promises only from a majority of
	// the new set, and not from a majority of the old set.
	OneMajority
	// OldNotTold: an owner serves before a majority of the old replica set has stored the new set.
	OldNotTold
	// UnfinishedIgnored: a candidate does not complete a change of the replica set that another candidate has begun.
	UnfinishedIgnored
	// NewestWins: a candidate merges the records of different ballots by comparing their versions.
	NewestWins
	// UnfilledCount: a replica accepts an owner's reads and writes although it is not in sync under that owner's
	// ballot.
	UnfilledCount
	// NearUnfinished: a replica votes in a near read although a change of the replica set may be unfinished.
	NearUnfinished
	// StrangersSilent: a server refuses to promise a ballot for a key range for which it has no promise yet.
	StrangersSilent
	// FillUnpromised: a replica lets an owner replace its records although it has not promised that owner's ballot.
	FillUnpromised
	// FetchUnpromised: a candidate copies records into its store before its own server has promised the ballot.
	FetchUnpromised
	// FetchedFromAll: a candidate that already has the records of the newest ballot copies another replica's records
	// too.
	FetchedFromAll
	// GateOpen: a replica grants a promise before it has stored the writes that it admitted from the previous owner.
	GateOpen
	// BulkUnawaited: a replica grants a promise while it still copies or drops those records for an older ballot.
	BulkUnawaited
	// BulkOutlastsSettle: a replica reports that it is in sync while an earlier copy can still overwrite its records.
	BulkOutlastsSettle
	// ReadAlone: an owner answers reads from its own store without contacting other replicas.
	ReadAlone
	// OwnStoreForgotten: a write that only the owner has stored is reported as not applied.
	OwnStoreForgotten
	// RequestsLeft: a replica does not remember the request IDs of the records that it receives from other servers.
	RequestsLeft
	// NewcomersWitness: a replica attests that a request was never applied, although it may have joined the replica set
	// after the request's first attempt.
	NewcomersWitness
	// FirstBallotForAll: a replica checks all parts of a message against the ballot of the first part.
	FirstBallotForAll
	// ConfirmEarly: an owner confirms a read with responses to RPCs that it sent before the read began.
	ConfirmEarly
	// ConfirmSuperseded: a replica confirms an owner although it has promised a newer ballot.
	ConfirmSuperseded
	// LookUnderway: an owner answers a read from its own store while a write of the key is in flight.
	LookUnderway
	// LookOnce: an owner does not check whether a write of the key began while it was reading the record.
	LookOnce
	// UnknownForgotten: an owner keeps answering reads from its own store after a write whose outcome is unknown.
	UnknownForgotten
	// OwnerUnfilled: a candidate becomes the owner before a majority of the replicas has stored its records.
	OwnerUnfilled
	// Unjournaled: an owner applies a transaction without a journal.
	Unjournaled
	// JournalMissed: a new owner does not finish a transaction that the previous owner has begun.
	JournalMissed
	// TagOpen: an owner lets operations on a tag start during a transaction on it.
	TagOpen
	// NearHalfway: a replica serves near reads during a transaction on the key's tag.
	NearHalfway
	// TxnAnew: an owner applies a retried transaction again.
	TxnAnew
	// MessagesOverlap: an owner executes several attempts of one request at the same time.
	MessagesOverlap
	// HandoverNever: a candidate copies the records under its own ballot, although the owner could fill it.
	HandoverNever
	// InterimNever: after its owner has failed, a key range stays unavailable until the candidate has copied it.
	InterimNever
	// FeedNever: an owner does not forward new writes to a server that it is filling.
	FeedNever
	// FeedUncommitted: an owner also forwards the writes that have failed.
	FeedUncommitted
	// FillOverwrites: a copy replaces a newer record that the owner has forwarded since.
	FillOverwrites
	// FillUncompared: an owner reports a replica as in sync without comparing it again after the copy.
	FillUncompared
	// VoterUnchecked: a candidate does not notice that a voter has lost its disk between its promise and the merge.
	VoterUnchecked
	// OverwrittenByReader: a retried put counts as overwritten by a program that has not seen it.
	OverwrittenByReader
	// MissedUncounted: an owner does not count the writes that a replica has missed.
	MissedUncounted
	// RenewBehind: an owner has itself re-elected for a purge although a replica is far behind.
	RenewBehind
	// HandoverMidElection: an owner that is being re-elected tells a candidate that it is not serving.
	HandoverMidElection
	// SurveyOnce: a candidate that is far behind does not look for an owner that was elected after its survey.
	SurveyOnce
	// InterimSilent: a replica that abandons its election as the interim owner lets the candidate wait.
	InterimSilent
	// FillNamedOnly: a learner stores a forwarded write only if it lacks the key.
	FillNamedOnly
	// HandoverUnfinished: an owner leaves an unfinished change of the replica set to the candidate.
	HandoverUnfinished
	// LearnerUnchecked: an owner adds a learner to the replica set although its feed has lost many records.
	LearnerUnchecked
	// ReadUnsynced: a read counts a record that is visible in a store but has not been synced yet.
	ReadUnsynced
	// ReceiptsIgnored: an owner runs a program again although it has a receipt.
	ReceiptsIgnored
	// ReceiptsDropped: a write does not inherit the receipts of its key.
	ReceiptsDropped
	// FloorIgnored: an owner runs a late copy of a program whose receipt has been dropped.
	FloorIgnored
	// CanceledUnwritten: a turn whose writes cancel out commits nothing, and so leaves no receipts.
	CanceledUnwritten
	// RetryUnrecorded: a retried program that changes nothing gets no receipt.
	RetryUnrecorded
	// AbortKeepsReceipts: the receipts of a journal stay when the journal is aborted.
	AbortKeepsReceipts
	// ProgramUnconfirmed: a turn that changes nothing replies without confirming its ballot.
	ProgramUnconfirmed
	// ProgramReadsUnderway: a program reads the owner's store even if a quorum may lack the record.
	ProgramReadsUnderway
	// BallotPerCommit: a turn commits under the owner's current ballot instead of the ballot of its reads.
	BallotPerCommit
	// SnapshotUndrained: an owner opens its view for a snapshot while commits are in flight.
	SnapshotUndrained
	// SnapshotOverdue: a snapshot succeeds although an owner has resumed by itself.
	SnapshotOverdue
	// SnapshotUnconfirmed: a snapshot uses the view of an owner whose ballot no quorum has confirmed.
	SnapshotUnconfirmed
	// SnapshotUncommitted: a snapshot includes a record that only a minority has.
	SnapshotUncommitted
	// SnapshotAborted: an owner aborts a transaction whose journal is in a snapshot.
	SnapshotAborted
	// NearMinority: a near read does not wait for a quorum.
	NearMinority
	// NearAnyVersion: a near read counts a replica that has another version.
	NearAnyVersion
	// NearAnyBallot: a near read counts a replica that has its record under another ballot.
	NearAnyBallot
	// NearPromised: a replica votes in a near read although it has promised a newer ballot.
	NearPromised
	// NearExpired: a replica votes in a near read for a record that has expired by its clock.
	NearExpired
	// NearExpiryUnasked: a near read lets a replica compare versions without checking the record's expiry.
	NearExpiryUnasked
	// NearSelfTwice: a near read may ask its own server, whose store has already voted.
	NearSelfTwice
	// WitnessesUnasked: a new owner asks only a quorum about a first attempt, even if that quorum consists of newcomers.
	WitnessesUnasked
	// ReopenNever: a key range without a surviving replica stays unavailable.
	ReopenNever
	// ReopenSurvived: a forced election starts empty although a replica survives.
	ReopenSurvived
	// ReopenStale: a reopened range keeps the records that its new owner happened to have.
	ReopenStale
	// GuardNever: a server gives up on replicas without reaching most of its neighbors.
	GuardNever
	// SurvivorUnguarded: in a peer-to-peer ring, a server that is cut off continues with its own replica.
	SurvivorUnguarded
	// NeighborsForgotten: a server that is cut off counts only the neighbors on its side.
	NeighborsForgotten
	// RestartForgets: a server counts only the neighbors that it has seen since its restart.
	RestartForgets
	// NewcomerUnvouched: a server that has joined the smaller side of a partition gives up on the larger one.
	NewcomerUnvouched
	// IsolationCounts: the time in which a server was cut off counts toward Config.ForgetDead.
	IsolationCounts
	// RefusedCounted: a neighbor whose machine refuses connections counts as unreachable.
	RefusedCounted
	// ExitCounted: a neighbor that has announced its exit counts as unreachable.
	ExitCounted
	// RejoinServing: a server that was cut off keeps serving its ranges when the partition ends.
	RejoinServing
	// PauseUnnoticed: a server keeps serving its ranges after a pause that was longer than Config.ForgetDead.
	PauseUnnoticed
	// LateSilent: a server counts itself as cut off after one poll to which most of its neighbors respond late.
	LateSilent
	// AloneInMajority: a peer that reaches nobody takes refused connections for stopped servers.
	AloneInMajority
	// AloneForces: a peer that reaches nobody gives up on a replica that has not announced its exit.
	AloneForces
	// ExitOutlasts: a peer's announcement of its exit still counts after the peer has returned.
	ExitOutlasts
	// KeptUnawaited: keys do not wait longer for a peer that has stopped with their only copy.
	KeptUnawaited
	// AwaitedUntold: a peer does not tell its neighbors which peers have stopped with their data.
	AwaitedUntold
	// OlderIgnored: a key range starts empty although a peer has an older copy.
	OlderIgnored
	// OlderSwept: a peer drops its older copy of a key range whose replicas are all away.
	OlderSwept
	// PartialDeleted: an older copy replaces the records of an unfinished fill, which are not set aside.
	PartialDeleted
	// LineageByEpoch: two forced elections with the same epoch count as one.
	LineageByEpoch
	// BallotOutranks: a result that a forced election has abandoned wins if its ballot is newer.
	BallotOutranks
	// LineageUninherited: an ordinary election does not pass on the lineage.
	LineageUninherited
	// LineageAssumed: a result from an older release counts as not descending from any forced election.
	LineageAssumed
	// AbandonedMerged: an election uses the records of a replica that was given up.
	AbandonedMerged
	// AbandonedDeleted: a replica that was given up does not set its records aside.
	AbandonedDeleted
	// FillUnaligned: an owner overwrites a replica without comparing their lineages.
	FillUnaligned
	// DropUnthreatened: an owner drops a replica that is down although the stores have room for its tombstones.
	DropUnthreatened
	// DropForOwnerOnly: an owner ignores that tombstones are filling the store of another replica.
	DropForOwnerOnly
	// DropInVain: an owner drops a replica although no tombstone of the key range is due to be purged.
	DropInVain
	// DropTooMany: an owner drops replicas even if too few remain.
	DropTooMany
	// DropLowersQuorum: an owner drops replicas even if writes are then acknowledged by fewer of them.
	DropLowersQuorum
	// SilentKept: a silent peer stays a replica until another replaces it.
	SilentKept
	// SilentDroppedEarly: a silent peer is dropped at once, even without Config.ForgetDead.
	SilentDroppedEarly
	// SilentBelowQuorum: silent peers are dropped even if fewer replicas remain than a configured quorum.
	SilentBelowQuorum
	// SilentOutlastsHandoff: a handoff removes a running peer from a replica set, and keeps the silent ones.
	SilentOutlastsHandoff
	// SelfUncounted: a peer does not count itself when it compares its side with the silent neighbors.
	SelfUncounted
	// TieWins: half of the servers count as the larger side.
	TieWins
	// SmallRingOutranked: with Config.WorkOffline, a small ring gives up on a majority of a replica set, or on half of any.
	SmallRingOutranked
	// HalfOutranks: with Config.WorkOffline, half of a small ring's replica set continues without most of the peers.
	HalfOutranks
	// ReturnedOutranks: with Config.WorkOffline, peers that have been away give up on a majority of a replica set.
	ReturnedOutranks
	// CopySwept: with Config.WorkOffline, a peer of a small ring deletes its copy after it has been dropped.
	CopySwept
	// AllInherited: every forced election claims to have kept all acknowledged writes.
	AllInherited
	// RivalInherited: that claim also covers the writes after another forced election.
	RivalInherited
	// OfflineEarly: a peer works offline before Config.ForgetDead has passed.
	OfflineEarly
	// OfflineUnfilled: a peer that works offline reports a key outside its copy as missing.
	OfflineUnfilled
	// TimeSetBack: peers follow their system clocks back behind their versions.
	TimeSetBack
	// TieFastest: peers whose clocks disagree follow the fastest one.
	TieFastest
	// ExpiryLeads: keys expire by the ring's time, even if that is ahead of the peers' clocks.
	ExpiryLeads
	// TieShortens: a TTL starts at the slowest of the clocks that disagree.
	TieShortens
	// SlowClockVotes: a response that is too slow to tell two clocks apart counts for the peer's own.
	SlowClockVotes
	// ArrivalUncounted: a peer that has entered the successor lists counts only once it has responded to a poll.
	ArrivalUncounted
	// MajorityForgotten: peers in a tie ignore the time on which most clocks have agreed before.
	MajorityForgotten
	// LoneRemoves: a peer removes expired values by a clock that no other peer has checked.
	LoneRemoves
	// TimeUndoubted: a restarted peer acts on its system clock before another peer has confirmed it.
	TimeUndoubted
	// BoundKept: the ring follows a bound that an earlier release has raised for an offline write.
	BoundKept
	// OfflineAdvances: an offline write advances the replica's clock.
	OfflineAdvances
	// DepartedCounted: a peer that has left for good still counts in the majority of all peers.
	DepartedCounted
	// AliasesCounted: each former address of a peer counts in that majority.
	AliasesCounted
	// SilentUncounted: a peer that does not respond no longer counts in that majority.
	SilentUncounted
	// DepartureUnheard: a peer that has left is a silent neighbor for those that have missed its announcement.
	DepartureUnheard
	// RefillBlocksPurge: an owner purges no new tombstones in a key range while it fills the next owner.
	RefillBlocksPurge
	// LearnerUnpurged: a server that is being filled keeps the tombstones that the replicas purge.
	LearnerUnpurged
	// PurgeRestartsFill: a candidate that was filled under an earlier ballot of the same owner is not ready.
	PurgeRestartsFill
	// DroppedWitness: a replica that has missed a purge still counts as a witness for earlier requests.
	DroppedWitness
	// BackupUnrefilled: a backup does not wait for the refill of a replica that has missed a purge.
	BackupUnrefilled
	// OneUnfilled: a read at level one uses the local store while that is being refilled.
	OneUnfilled
	// OneDropped: without a quorum, a server that was dropped from the replica set answers reads at level one itself.
	OneDropped
	// DiskUnchecked: an owner commits a large transaction although a disk has no room to finish it.
	DiskUnchecked
	// DiskCheckedOnce: an owner does not check the disks again after it has staged a journal.
	DiskCheckedOnce
	// ClaimsIgnored: concurrent large transactions count on the same disk space.
	ClaimsIgnored
	// TurnsOverlap: the turn of a key or a hash tag starts before the previous one has ended.
	TurnsOverlap
	// UnstoredKept: an owner keeps its ballot although its store lacks a record that other replicas may have.
	UnstoredKept
	// OverlapReadsStore: a turn reads the store although the journal of the previous turn has newer records.
	OverlapReadsStore
	// OverlapForgets: a journal omits the records of the journal that it replaces, whose keys are not committed yet.
	OverlapForgets
	// JournalBypassed: an owner writes a key directly while the journal of its tag still exists.
	JournalBypassed
	// StagedUncommitted: an owner writes the keys of a large transaction without committing its segments.
	StagedUncommitted
	// LogShown: an owner returns the head of a collection with its log.
	LogShown
	// PurgeUnfenced: an owner purges the tombstones of a cache early although it wrote them under its current ballot.
	PurgeUnfenced
	// ReplyBeforeCreated: an owner acknowledges a large transaction before the stores have the keys that it creates.
	ReplyBeforeCreated
	// ReplyBeforeAnnounced: an owner acknowledges a large transaction early although a replica lacks its journal.
	ReplyBeforeAnnounced
	// NearBehindJournal: a replica votes for a record that it has read before a journal was applied and deleted.
	NearBehindJournal
	// JournalUnlisted: a replica's listing lacks the keys that exist only in a journal.
	JournalUnlisted
	// ListedOnce: a replica's listing lacks the keys of a journal that is completed while the replica reads the page.
	ListedOnce
	// InspectUncommitted: an owner shows a returning peer a record that no quorum has.
	InspectUncommitted
	// MissingUndeleted: deleting a missing key leaves no tombstone on a peer.
	MissingUndeleted
	// DeletesForgotten: a peer purges the tombstones of users' keys after the grace period.
	DeletesForgotten
	// DeletesUnlimited: a peer never purges them.
	DeletesUnlimited
	// ReplayPurgedUnelected: an owner purges a replayed tombstone under the ballot that has stored it.
	ReplayPurgedUnelected
	// RewriteOutranks: on a peer, a record with unchanged contents gets a version with the current time.
	RewriteOutranks
	// OverwriteUnrecorded: a plain write on a peer does not record the version that it replaces.
	OverwriteUnrecorded
	// AnchorNever: a busy key forgets the version that it had before a forced election.
	AnchorNever
	// TombstonesUnshortened: on a peer, a tombstone inherits the whole History of its key.
	TombstonesUnshortened
	// RejoinedUnchecked: a peer confirms its replay before it has learned of the forced election.
	RejoinedUnchecked
	// PartnersUntold: a peer forgets the replica set with which its abandoned history has continued.
	PartnersUntold
	// TornUpdated: a peer changes a collection that has lost pages in a forced election.
	TornUpdated
	// CleanupForwarded: a peer deletes dropped pages at whichever server owns them by then.
	CleanupForwarded
	// CleanupResumed: a peer deletes dropped pages although another server has owned them since the update.
	CleanupResumed
	// DamagedOwnerReads: an owner trusts a record in a key range in which its store has lost records.
	DamagedOwnerReads
	// DamagedReplicaReads: a replica's record in such a range counts toward the quorum of the owner's read.
	DamagedReplicaReads
	// DamagedNearReads: a replica votes for such a record in a near read.
	DamagedNearReads
	// DamagedVotes: an election counts on the records of a damaged voter.
	DamagedVotes
	// DamagedMerged: an election does not notice that a voter has found corruption during the merge.
	DamagedMerged
	// DamagedCertifies: a copy from a damaged store makes its recipient count as in sync.
	DamagedCertifies
	// DamagedOverwrites: a copy from a damaged store replaces its recipient's records with older ones.
	DamagedOverwrites
	// DamagedRefills: a refill ends although its source has found corruption meanwhile.
	DamagedRefills
	// RefillTrustsOwner: a refill ignores the newer records of the other replicas.
	RefillTrustsOwner
	// DamagedRangeHeld: a deposed owner keeps a damaged range that it cannot win back.
	DamagedRangeHeld
	// DamagedFilled: a replica counts as in sync although it has found corruption while it was filled.
	DamagedFilled
	// DamagedListed: a damaged replica's listing counts toward a scan.
	DamagedListed
	// DamagedCounted: an owner counts the keys of a damaged range.
	DamagedCounted
	// DamagedSnapshot: a snapshot includes a damaged range.
	DamagedSnapshot
	// DamagedBackup: the backup of a damaged store counts as up to date.
	DamagedBackup
	// DamagedSettled: a server reports that the replicas are in sync although one is damaged.
	DamagedSettled
	// DamageSpreads: a voter reports its whole key range as damaged.
	DamageSpreads
	// DamagedDiscarded: a forced election ignores the intact records of damaged replicas.
	DamagedDiscarded
	// DividedUnjournaled: an owner serves keys although it does not own the position of their journal.
	DividedUnjournaled
	// DividedUnconfirmed: a turn reads keys in another range without confirming that range.
	DividedUnconfirmed
	// DroppedUnnoticed: an owner takes a write for a first attempt although it may have forgotten its retry.
	DroppedUnnoticed
	// DeltaUnchecked: a replica applies a delta to whichever version it has, and ignores the checksum.
	DeltaUnchecked
	// DeltaFinal: an owner does not send the whole record to a replica that has rejected a delta.
	DeltaFinal
)
