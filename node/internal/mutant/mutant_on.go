//go:build mutants

package mutant

import (
	"slices"
	"sync/atomic"
)

// names contains the name of each Mutant, in the order of the constants.
var names = []string{
	"",
	"adopt-unasked", "rounds-overlap", "join-far", "serve-early", "avoid-none", "heal-never",
	"check-rarely", "shortcut-never", "defer-never", "outvoted-kept", "dispute-never",
	"ack-early", "ack-own-late", "version-below", "retry-anew",
	"read-unrepaired", "repair-never", "tombstone-early", "tombstone-unconfirmed", "history-forgotten",
	"expiry-ignored", "expiry-lost", "leave-bare", "clock-forgotten", "resume-any",
	"purge-unelected", "synced-unrecorded", "synced-uninherited", "outdated-votes", "refill-unconfirmed",
	"settled-alone",
	"deadline-ignored", "snapshot-unpaused",
	"offline-refusals-trusted", "empty-copy-kept", "survivors-last", "result-unbacked",
	"promise-ignored", "retired-reported",
	"promise-forgotten", "group-forgotten", "same-after-loss", "one-majority", "old-not-told",
	"unfinished-ignored", "newest-wins", "unfilled-count", "near-unfinished",
	"strangers-silent", "fill-unpromised", "fetch-unpromised", "fetched-from-all", "gate-open",
	"bulk-unawaited", "bulk-outlasts-settle", "read-alone",
	"own-store-forgotten", "requests-left", "newcomers-witness", "first-ballot-for-all",
	"confirm-early", "confirm-superseded", "look-underway", "look-once", "unknown-forgotten", "owner-unfilled",
	"unjournaled", "journal-missed", "tag-open", "near-halfway", "several-anew", "messages-overlap",
	"handover-never", "interim-never", "feed-never", "feed-uncommitted", "fill-overwrites", "fill-uncompared",
	"voter-unchecked", "overwritten-by-reader",
	"missed-uncounted", "renew-behind", "handover-mid-election", "survey-once", "interim-silent", "fill-named-only",
	"handover-unfinished", "learner-unchecked",
	"read-unsynced",
	"receipts-ignored", "receipts-dropped", "floor-ignored", "canceled-unwritten", "retry-unrecorded",
	"abort-keeps-receipts",
	"program-unconfirmed", "program-reads-underway", "ballot-per-commit",
	"snapshot-undrained", "snapshot-overdue", "snapshot-unconfirmed", "snapshot-uncommitted", "snapshot-aborted",
	"near-minority", "near-any-version", "near-any-ballot", "near-promised", "near-expired", "near-expiry-unasked",
	"near-self-twice",
	"witnesses-unasked",
	"reopen-never", "reopen-survived", "reopen-stale", "guard-never", "survivor-unguarded", "neighbors-forgotten",
	"restart-forgets", "newcomer-unvouched", "isolation-counts", "refused-counted", "exit-counted", "rejoin-serving", "pause-unnoticed",
	"late-silent", "alone-in-majority", "alone-forces", "exit-outlasts", "kept-unawaited", "awaited-untold",
	"older-ignored", "older-swept", "partial-deleted", "lineage-by-epoch",
	"ballot-outranks", "lineage-uninherited", "lineage-assumed", "abandoned-merged", "abandoned-deleted", "fill-unaligned",
	"drop-unthreatened", "drop-for-owner-only", "drop-in-vain", "drop-too-many", "drop-lowers-quorum",
	"silent-kept", "silent-dropped-early", "silent-below-quorum", "silent-outlasts-handoff", "self-uncounted",
	"tie-wins",
	"small-ring-outranked", "half-outranks", "returned-outranks", "copy-swept",
	"all-inherited", "rival-inherited",
	"offline-early", "offline-unfilled",
	"time-set-back", "tie-fastest", "expiry-leads", "tie-shortens", "slow-clock-votes", "arrival-uncounted",
	"majority-forgotten", "lone-removes",
	"time-undoubted", "bound-kept", "offline-advances", "departed-counted", "aliases-counted", "silent-uncounted",
	"departure-unheard",
	"refill-blocks-purge", "learner-unpurged", "purge-restarts-fill",
	"dropped-witness", "backup-unrefilled",
	"one-unfilled", "one-dropped", "disk-unchecked", "disk-checked-once", "claims-ignored",
	"turns-overlap", "unstored-kept", "overlap-reads-store", "overlap-forgets", "journal-bypassed", "staged-uncommitted",
	"log-shown", "purge-unfenced", "reply-before-created", "reply-before-announced", "near-behind-journal",
	"journal-unlisted", "listed-once",
	"inspect-uncommitted", "missing-undeleted", "deletes-forgotten", "deletes-unlimited", "replay-purged-unelected",
	"rewrite-outranks", "overwrite-unrecorded", "anchor-never", "tombstones-unshortened", "rejoined-unchecked", "partners-untold",
	"torn-updated", "cleanup-forwarded", "cleanup-resumed",
	"damaged-owner-reads", "damaged-replica-reads", "damaged-near-reads", "damaged-votes", "damaged-merged",
	"damaged-certifies", "damaged-overwrites", "damaged-refills", "refill-trusts-owner", "damaged-range-held",
	"damaged-filled", "damaged-listed",
	"damaged-counted", "damaged-snapshot", "damaged-backup", "damaged-settled", "damage-spreads",
	"damaged-discarded", "divided-unjournaled", "divided-unconfirmed", "dropped-unnoticed",
	"delta-unchecked", "delta-final",
}

// activeMutant is the enabled Mutant, or 0 if there is none.
var activeMutant atomic.Uint32

// Mutants returns the names of the mutants that the simulator's scenarios must detect.
func Mutants() []string { return slices.Clone(names[1:PromiseIgnored]) }

// UnitMutants returns the names of the remaining mutants, which the tests of package node must detect.
func UnitMutants() []string { return slices.Clone(names[PromiseIgnored:]) }

// SetMutant enables the named mutant in the whole program, and disables the previous one. The empty name restores all
// safeguards. SetMutant panics if no mutant has the name.
func SetMutant(name string) {
	i := slices.Index(names, name)
	if i < 0 {
		panic("node: no mutant " + name)
	}
	activeMutant.Store(uint32(i))
}

// On reports whether the mutant is enabled, which means that its safeguard is disabled.
func (m Mutant) On() bool { return uint32(m) == activeMutant.Load() }
