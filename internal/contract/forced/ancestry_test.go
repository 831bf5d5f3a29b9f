package forced_test

import (
	"testing"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node/kv"
)

// After any number of writes, a record succeeds its recent ancestors and the last one before the election, and no other
// version. Retries still find all outcomes but the oldest.
func TestAnchor(t *testing.T) {
	const election, writes = 25, 80
	version := func(i int) kv.Version { return kv.Version{Time: uint64(i), Origin: 1 << 60} }
	outcome := func(i int) kv.Outcome {
		return kv.Outcome{Request: kv.RequestID{byte(i)}, Version: version(i), Number: int64(i)}
	}
	var r kv.Record
	for last := 1; last <= writes; last++ {
		r.Version, r.History = version(last), forced.Anchored(r.History, r.History.With(outcome(last)), election)
		if err := r.History.Check(); err != nil {
			t.Fatal(err)
		}
		for i := 1; i <= last; i++ {
			if got, want := forced.Succeeds(&r, version(i)), last-i < kv.MaxOutcomes || i == election-1; got != want {
				t.Fatalf("write %d succeeds write %d: got %v, want %v", last, i, got, want)
			}
			if forced.Succeeds(&r, kv.Version{Time: uint64(i), Origin: 1 << 61}) {
				t.Fatalf("write %d succeeds another server's write at time %d", last, i)
			}
			if got, found := r.History.Find(outcome(i).Request); found && got != outcome(i) || !found && last-i < kv.MaxOutcomes-1 {
				t.Fatalf("after write %d, a retry of write %d finds %v", last, i, got)
			}
		}
	}
}

// A tombstone succeeds the deleted value and the last one before the election. Retries find all recent outcomes.
func TestShortened(t *testing.T) {
	const election = 5
	outcome := func(i int) kv.Outcome {
		return kv.Outcome{Request: kv.RequestID{byte(i)}, Version: kv.Version{Time: uint64(i), Origin: 1 << 60}}
	}
	h := kv.History("").With(outcome(1))
	for last := 2; last <= 40; last++ {
		h = forced.Anchored(h, h.With(outcome(last)), election)
		for recent := max(2, last-4); recent <= last; recent++ {
			r := kv.Record{Version: outcome(last).Version, History: forced.Shortened(h, uint64(recent), election)}
			if got, want := r.History.Len(), last-recent+2; got != want || r.History.Lost() != (recent > 2) {
				t.Fatalf("writes %d to %d are recent: got %d outcomes (truncated: %v), want %d", recent, last, got, r.History.Lost(), want)
			}
			for i := 1; i <= last; i++ {
				if got, want := forced.Succeeds(&r, outcome(i).Version), i >= recent-1 || i == election-1; got != want {
					t.Fatalf("writes %d to %d are recent; the last succeeds write %d: got %v, want %v", recent, last, i, got, want)
				}
				if got, _ := r.History.Find(outcome(i).Request); i >= recent && got != outcome(i) {
					t.Fatalf("writes %d to %d are recent; a retry of write %d finds %v", recent, last, i, got)
				}
			}
		}
	}
}

// The author of an offline write may return long after a copy of it was overwritten and then deleted.
func TestShortenedKeepsOfflineWrites(t *testing.T) {
	var h kv.History
	for i := range uint64(6) {
		v := kv.Version{Time: i + 1, Origin: 1 << 60}
		if i == 1 {
			v.Origin = forced.OfflineOrigin(v.Origin)
		}
		h = h.With(kv.Outcome{Request: kv.RequestID{byte(i + 1)}, Version: v})
	}
	r := kv.Record{Version: h.At(5).Version, Tombstone: true, History: forced.Shortened(h, 6, 0)}
	for i := range h.Len() {
		if got, want := forced.Succeeds(&r, h.At(i).Version), i >= 1; got != want {
			t.Errorf("the tombstone succeeds write %d: got %v, want %v", i, got, want)
		}
	}
}
