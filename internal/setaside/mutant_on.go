//go:build mutants

package setaside

import (
	"slices"
	"sync/atomic"
)

// mutantNames are in the order of the constants.
var mutantNames = []string{
	"", "replay-never", "versions-renewed", "tombstones-skipped", "expired-skipped", "journals-skipped",
	"dropped-unconfirmed", "losers-dropped", "displaced-dropped", "revocations-replaced", "pages-reused",
	"copies-merged", "torn-kept", "torn-unconfirmed", "updated-kept", "pending-confirmed", "discard-untold",
	"offline-unreplayed", "offline-unread", "offline-bypassed", "offline-dropped-early", "offline-unrelated",
	"offline-conditional", "offline-retried", "manifest-first", "offline-loser-dropped", "upload-divided",
	"overwritten-blocks-kept", "answer-forgotten", "waiting-unlisted", "replaced-dropped",
	"future-kept", "future-shared", "expiry-uncorrected", "correction-unsaved",
	"exchange-never", "exchange-loser-dropped", "borrowed-kept", "stale-copy-kept", "borrowed-replayed",
	"owed-dropped", "manifest-unbacked", "borrowed-unreplayed", "copy-loser-dropped", "unreadable-lent",
	"saved-outranks-own",
}

var activeMutant atomic.Uint32

// Mutants returns the names that SetMutant accepts.
func Mutants() []string { return slices.Clone(mutantNames[1:]) }

// SetMutant enables the named mutant for the whole program, and disables the previous one. The empty name disables all.
// It panics if the name is unknown.
func SetMutant(name string) {
	i := slices.Index(mutantNames, name)
	if i < 0 {
		panic("setaside: no mutant " + name)
	}
	activeMutant.Store(uint32(i))
}

func (m mutant) on() bool { return uint32(m) == activeMutant.Load() }
