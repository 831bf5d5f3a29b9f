package restore

import (
	"math"
	"time"

	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/node"
)

// horizon bounds the size of a ledger, which treats all later expiry times alike.
const horizon = 7 * 24 * time.Hour

// expiryStep is the resolution of a ledger's expiry times, in milliseconds.
const expiryStep = 2000

// A ledger sums the records that the ring must have. It groups them by expiry time, because it is not known until the
// end of the load which of them will have expired, and a pipe cannot be read again.
type ledger struct {
	began    time.Time
	byExpiry map[int64]node.Summary // by Record.Expires / expiryStep
}

func newLedger(now time.Time) ledger { return ledger{now, make(map[int64]node.Summary)} }

// stepOf returns the group of an expiry time.
func (l ledger) stepOf(expires int64) int64 {
	if expires == 0 {
		return math.MaxInt64
	}
	first := l.began.UnixMilli()
	return min(max(expires, first), first+horizon.Milliseconds()) / expiryStep
}

func (l ledger) add(r *node.Record) {
	if restoring.Audited(r.Key, r.Tombstone) {
		step := l.stepOf(r.Expires)
		sum := l.byExpiry[step]
		l.byExpiry[step] = node.Summary{Count: sum.Count + 1, Hash: sum.Hash + restoring.Hash(r.Key, r.Version)}
	}
}

// outlasting returns a cutoff after t, in Unix milliseconds, and the sum of the records that do not expire before it.
func (l ledger) outlasting(t time.Time) (cutoff int64, total node.Summary) {
	expired := l.stepOf(t.UnixMilli())
	for step, sum := range l.byExpiry {
		if step > expired {
			total.Count += sum.Count
			total.Hash += sum.Hash
		}
	}
	if expired == l.stepOf(math.MaxInt64) { // beyond the horizon, only the records without a TTL are certain
		return math.MaxInt64, total
	}
	return (expired + 1) * expiryStep, total
}
