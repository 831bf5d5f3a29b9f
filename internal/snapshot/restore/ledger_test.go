package restore

import (
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// At any time, a ledger expects exactly the records that a server counts for its cutoff.
func TestLedgerAgreesWithCutoff(t *testing.T) {
	began := time.UnixMilli(1_700_000_000_123)
	offsets := []time.Duration{-time.Hour, 0, 1876 * time.Millisecond, 1877 * time.Millisecond, time.Hour, horizon - time.Second, horizon, 2 * horizon}
	l := newLedger(began)
	l.add(&node.Record{Key: []byte("permanent")})
	l.add(&node.Record{Key: []byte("deleted"), Tombstone: true})
	for _, d := range offsets {
		l.add(&node.Record{Key: []byte(d.String()), Expires: began.Add(d).UnixMilli()})
	}
	for _, elapsed := range offsets {
		cutoff, got := l.outlasting(began.Add(elapsed))
		want := uint64(1)
		for _, d := range offsets {
			if began.Add(d).UnixMilli() >= cutoff {
				want++
			}
		}
		if got.Count != want || cutoff <= began.Add(elapsed).UnixMilli() {
			t.Errorf("after %v: got %d records for the cutoff %d, want %d", elapsed, got.Count, cutoff, want)
		}
	}
}
