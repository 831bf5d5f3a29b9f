package mutant

// Mutant is a switch that turns off one safeguard of a Process: On reports whether it is off. The comment of each
// constant says what a process does without the safeguard. The mutants of the ring's own decisions are in package ring.
type Mutant uint8

const (
	_ Mutant = iota
	// AdoptUnasked: stabilize adopts a closer successor without asking whether it is alive, as [ToN] does.
	AdoptUnasked
	// RoundsOverlap: a node runs several rounds of stabilization at the same time.
	RoundsOverlap
	// JoinFar: a node joins behind the node that its successor names as predecessor, though others have come between
	// since.
	JoinFar
	// ServeEarly: a node answers for its arc before its successor has accepted it.
	ServeEarly
	// AvoidNone: a lookup does not remember which nodes did not answer.
	AvoidNone
	// HealNever: a process does not look for other rings that were once one with its own.
	HealNever
	// CheckRarely: a node is not checked after its neighbors have changed, but only routinely.
	CheckRarely
	// ShortcutNever: stabilization ignores closer nodes of the same server and of the roster.
	ShortcutNever
	// DeferNever: a candidate deposes an owner that responds and is closer to the keys.
	DeferNever
	// OutvotedKept: a node that has stepped aside keeps ranges whose ballot no quorum accepts.
	OutvotedKept
	// DisputeNever: a forwarding server passes on an owner's report of a missing quorum without verifying it.
	DisputeNever
	// AckEarly: a write is acknowledged when one member less has stored it than is needed.
	AckEarly
	// AckOwnLate: a write is acknowledged when enough members have stored it, though the owner's own store has not.
	AckOwnLate
	// VersionBelow: an owner gives a version without looking at what is stored, and without remembering which versions
	// its process gave in earlier runs. Either safeguard alone keeps a process above its own versions.
	VersionBelow
	// RetryAnew: an owner executes a repeated request as a new one.
	RetryAnew
	// ReadUnrepaired: a read does not send the newest record to the members that lack it.
	ReadUnrepaired
	// RepairNever: an arc counts as settled, though the members were not compared.
	RepairNever
	// TombstoneEarly: a member forgets a delete as soon as it has stored it.
	TombstoneEarly
	// TombstoneUnconfirmed: an owner purges tombstones that not all replicas have stored. It includes PurgeUnelected,
	// because an election also brings the tombstones to all replicas.
	TombstoneUnconfirmed
	// HistoryForgotten: an owner does not look at the History that the owner before it has left with a key.
	HistoryForgotten
	// ExpiryIgnored: a read returns an expired value until a process takes the value out of its store.
	ExpiryIgnored
	// ExpiryLost: the records that repair sends do not expire.
	ExpiryLost
	// LeaveBare: a process leaves before other processes have its records.
	LeaveBare
	// ClockForgotten: a process does not remember up to which version it has given any in earlier runs.
	ClockForgotten
	// ResumeAny: when a ring was stopped as a whole, each of its processes starts alone, without waiting for the
	// others.
	ResumeAny
	// PurgeUnelected: an owner purges tombstones that were written under its current ballot.
	PurgeUnelected
	// SyncedUnrecorded: an owner purges tombstones without recording that all replicas are in sync.
	SyncedUnrecorded
	// SyncedUninherited: an election drops that record.
	SyncedUninherited
	// OutdatedVotes: a replica whose disk was rolled back counts in elections like any other.
	OutdatedVotes
	// RefillUnconfirmed: an owner refills such a replica without confirming that it is still the owner.
	RefillUnconfirmed
	// SettledAlone: a server reports that its replicas are in sync as soon as those of its own key ranges are.
	SettledAlone
	// DeadlineIgnored: an owner begins a write although its deadline has passed.
	DeadlineIgnored
	// PromiseIgnored: a member accepts an owner, though it has promised a newer ballot.
	PromiseIgnored
	// PromiseForgotten: a process forgets which ballot it has promised when it drops the records.
	PromiseForgotten
	// GroupForgotten: a process forgets which group keeps the records of a place when it drops its own copy.
	GroupForgotten
	// SameAfterLoss: a process that has lost its records counts as the same member as before.
	SameAfterLoss
	// OneMajority: a proposer takes over an unfinished change of the group with the promises of a majority of the new
	// group alone, without one of the group before.
	OneMajority
	// OldNotTold: an owner serves before a majority of the group before knows of the new group.
	OldNotTold
	// UnfinishedIgnored: a proposer does not finish a change of the group that another one has begun.
	UnfinishedIgnored
	// NewestWins: a proposer merges records of different ballots by their versions.
	NewestWins
	// UnfilledCount: a member accepts an owner, though it does not have that owner's records.
	UnfilledCount
	// NearUnfinished: a member answers reads without the owner, though it does not know whether a change of the group
	// is over.
	NearUnfinished
	// StrangersSilent: a process that never kept the records of a place promises nothing there.
	StrangersSilent
	// FillUnpromised: a member takes all records of an owner whose ballot it has not promised.
	FillUnpromised
	// FetchUnpromised: a proposer fetches records before its own process has promised its ballot.
	FetchUnpromised
	// FetchedFromAll: a proposer that has the newest records fetches those of other members, too.
	FetchedFromAll
	// GateOpen: a member promises a ballot before the writes are stored that it had accepted from the owner before.
	GateOpen
	// ReadAlone: an owner answers reads from its own store, without asking other members.
	ReadAlone
	// OwnStoreForgotten: a write that only the owner's own store has is reported as not applied.
	OwnStoreForgotten
	// RequestsLeft: a member that gets a record from another process does not remember the record's request.
	RequestsLeft
	// NewcomersWitness: a member says that a request was never applied, though it may have joined the group after that.
	NewcomersWitness
	// FirstBallotForAll: a member that gets records by several ballots in one message checks all of them by the first
	// ballot.
	FirstBallotForAll
	// ConfirmEarly: an owner counts the answer to a question that was sent before the read began.
	ConfirmEarly
	// ConfirmSuperseded: a member confirms an owner, though it has promised a newer ballot.
	ConfirmSuperseded
	// LookUnderway: an owner answers with the record of its own store while a write of the key is under way.
	LookUnderway
	// LookOnce: an owner does not look again whether a write has begun when it has read the record.
	LookOnce
	// UnknownForgotten: an owner forgets that nobody knows the outcome of a write.
	UnknownForgotten
	// OwnerUnfilled: a process owns a range before most members have its records.
	OwnerUnfilled
	// Unjournaled: an owner applies a transaction without a journal.
	Unjournaled
	// JournalMissed: an owner does not finish what the owner before it has begun to change.
	JournalMissed
	// TagOpen: an owner lets operations on a tag start during a transaction on it.
	TagOpen
	// NearHalfway: a replica serves near reads during a transaction on the key's tag.
	NearHalfway
	// TxnAnew: an owner applies a retried transaction again.
	TxnAnew
	// MessagesOverlap: an owner carries out several messages of one request at the same time.
	MessagesOverlap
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
)
