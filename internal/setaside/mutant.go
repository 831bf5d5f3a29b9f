package setaside

// mutant is a deliberate bug that disables one rule, so that tests can show that they detect the rule's absence.
// Without the build tag `mutants`, the method on always returns false.
type mutant uint8

const (
	_ mutant = iota
	// replayNever: a peer only sets its records aside.
	replayNever
	// versionsRenewed: a replayed record gets a version with the current time.
	versionsRenewed
	// tombstonesSkipped: a copy lacks the tombstones.
	tombstonesSkipped
	// expiredSkipped: an expired write is not replayed.
	expiredSkipped
	// journalsSkipped: a copy lacks the writes that are only in a journal.
	journalsSkipped
	// droppedUnconfirmed: a record is dropped although its replay has failed.
	droppedUnconfirmed
	// losersDropped: a value is dropped because the ring has a newer one.
	losersDropped
	// displacedDropped: the ring's value is not kept when a replay replaces it.
	displacedDropped
	// revocationsReplaced: the newer list of revocations wins.
	revocationsReplaced
	// pagesReused: a head is replayed with the keys of its old pages.
	pagesReused
	// copiesMerged: a head is read with the newest pages of any copy.
	copiesMerged
	// tornKept: an intact collection does not replace a torn one with the same head.
	tornKept
	// tornUnconfirmed: ordinary reads decide that the ring's collection is torn, and need not be kept.
	tornUnconfirmed
	// updatedKept: a large collection is kept as a conflict although the winner is an update of it.
	updatedKept
	// pendingConfirmed: a peer confirms its replay while records are pending.
	pendingConfirmed
	// discardUntold: records that an operator has discarded count as replayed.
	discardUntold
	// offlineUnreplayed: offline writes never reach the ring.
	offlineUnreplayed
	// offlineUnread: a peer that works offline reads only its replica.
	offlineUnread
	// offlineBypassed: an operation goes to the ring although an offline write of its key still waits.
	offlineBypassed
	// offlineDroppedEarly: an offline write is dropped before the peer's own copy has it.
	offlineDroppedEarly
	// offlineUnrelated: an offline write does not record the version that it replaces.
	offlineUnrelated
	// offlineConditional: a peer accepts conditional writes offline.
	offlineConditional
	// offlineRetried: a peer accepts a write offline although an earlier attempt may still take effect.
	offlineRetried
	// manifestFirst: the manifest of an offline upload is replayed before its blocks.
	manifestFirst
	// offlineLoserDropped: an offline write replaces an earlier one that has lost against the ring's.
	offlineLoserDropped
	// uploadDivided: an upload that has begun with a quorum continues offline.
	uploadDivided
	// overwrittenBlocksKept: the blocks of an overwritten chunked value stay as conflicts.
	overwrittenBlocksKept
	// answerForgotten: a peer serves its copy offline although the ring has shown a newer value to its clients.
	answerForgotten
	// waitingUnlisted: a peer with a quorum lists only the ring's keys.
	waitingUnlisted
	// replacedDropped: a peer gives up a chunked value before it has the whole new one.
	replacedDropped
	// futureKept: an offline write that lies in the future keeps its version.
	futureKept
	// futureShared: an offline write leaves its author before the ring's time has reached its version.
	futureShared
	// expiryUncorrected: the TTL of an offline write keeps counting from a wrong clock.
	expiryUncorrected
	// correctionUnsaved: the corrected expiry is not stored.
	correctionUnsaved
	// exchangeNever: peers without a quorum do not copy each other's records.
	exchangeNever
	// exchangeLoserDropped: another peer's record replaces a waiting write that it has not seen.
	exchangeLoserDropped
	// borrowedKept: the outdated copy of another replica's record becomes a conflict.
	borrowedKept
	// staleCopyKept: so does the copy of an offline write that the ring has overwritten many times.
	staleCopyKept
	// borrowedReplayed: the copy of a failed write is replayed into a ring that has kept its quorum.
	borrowedReplayed
	// owedDropped: such a copy is not replayed although it has replaced a waiting write.
	owedDropped
	// manifestUnbacked: a peer adopts a manifest without its blocks.
	manifestUnbacked
	// borrowedUnreplayed: the copy of another replica's record is not replayed after a forced election.
	borrowedUnreplayed
	// copyLoserDropped: the copy of an offline write is never kept as a conflict.
	copyLoserDropped
	// unreadableLent: a peer lends the newest version of a chunked value, although it lacks its blocks.
	unreadableLent
	// savedOutranksOwn: a peer serves a replaced chunked value although it has a newer offline write of that key.
	savedOutranksOwn
)
