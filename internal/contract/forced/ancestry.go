package forced

import (
	"encoding/binary"

	"github.com/chordkv/chord/node/kv"
)

// A returning peer may drop a value only if the ring's record was built on it. Versions cannot show that, because the
// newer write may come from an owner that never had the value. A kv.History can: it lists the writes that its record
// has replaced, and nothing else.
//
// A busy key soon pushes the value from before a forced election out of its History, and that is the value with which
// the missed replicas return. The oldest outcome therefore keeps that version as an anchor, in place of its request ID.
// To the recognition of retries, which includes that of earlier releases, the request has merely left the History one
// write sooner. An earlier release discards the anchor with the outcome, and the value then counts as a conflict.

// Succeeds reports whether a record is known to be the write with version v, or to have overwritten that write.
func Succeeds(r *kv.Record, v kv.Version) bool {
	for i := range r.History.Len() {
		if SameWrite(r.History.At(i).Version, v) {
			return true
		}
	}
	anchor, found := anchorOf(r.History)
	return SameWrite(r.Version, v) || found && SameWrite(anchor, v)
}

// MayHaveForgotten reports whether a record's History may have listed version v, and is now too short for it.
func MayHaveForgotten(r *kv.Record, v kv.Version) bool {
	n := r.History.Len()
	return n > 0 && (n == kv.MaxOutcomes || r.Tombstone) && r.History.At(0).Version.Newer(v)
}

// AuthorContinued reports whether v is an offline write whose author has written the key so often since that v has left the
// record's History. Another peer may still have a copy of v. The author has either overwritten it, or kept it as a conflict.
func AuthorContinued(r *kv.Record, v kv.Version) bool {
	if !IsOffline(v) || r.History.Len() < kv.MaxOutcomes {
		return false
	}
	oldest := r.History.At(0).Version
	return oldest.Origin == v.Origin && oldest.Newer(v)
}

// Anchored returns next, which is previous with one more outcome, with the anchor that it needs. That is the last version
// before the forced election with the given epoch once it leaves the History, and until then the anchor of previous. A
// wrong clock can only make that the wrong one of the record's ancestors.
func Anchored(previous, next kv.History, election uint64) kv.History {
	if previous.Len() < kv.MaxOutcomes {
		return next
	}
	anchor, found := anchorOf(previous)
	dropped, oldest := previous.At(0).Version, next.At(0).Version
	if dropped.Time < election && oldest.Time >= election {
		anchor, found = dropped, true
	}
	if !found {
		return next
	}
	first := kv.HistoryOf(anchorAt(oldest, anchor))
	return first + next[len(first):]
}

// Shortened returns the History of a new tombstone, which a peer may keep for years. It retains every write whose
// Version.Time is at least recent, because its request may still be retried. It also retains the write before those,
// which ends the search for a request, and always retains the write of the deleted value. It retains everything since
// an offline write, whose author may be asleep while a copy is overwritten, and replays it later. As in Anchored, the
// oldest retained outcome carries the anchor.
func Shortened(h kv.History, recent, election uint64) kv.History {
	anchor, found := anchorOf(h)
	from := 0
	for ; from+2 < h.Len() && h.At(from+1).Version.Time < recent && !IsOffline(h.At(from).Version); from++ {
		if dropped := h.At(from).Version; dropped.Time < election && h.At(from+1).Version.Time >= election {
			anchor, found = dropped, true
		}
	}
	if from == 0 {
		return h
	}
	oldest := h.At(from)
	if found {
		oldest = anchorAt(oldest.Version, anchor)
	}
	short := kv.HistoryOf(oldest)
	for i := from + 1; i < h.Len(); i++ {
		short = short.With(h.At(i))
	}
	return short
}

// anchorAt returns the outcome of the write with version v, with an anchor in place of its request.
func anchorAt(v, anchor kv.Version) kv.Outcome {
	o := kv.Outcome{Version: v, Number: anchorMark(anchor)}
	binary.BigEndian.PutUint64(o.Request[:], anchor.Time)
	binary.BigEndian.PutUint64(o.Request[8:], anchor.Origin)
	return o
}

// anchorMark tells an anchor from the outcome of a request.
func anchorMark(v kv.Version) int64 { return int64(^(v.Time ^ v.Origin)) }

func anchorOf(h kv.History) (v kv.Version, found bool) {
	if h.Len() == 0 || !h.Lost() {
		return v, false
	}
	o := h.At(0)
	v = kv.Version{Time: binary.BigEndian.Uint64(o.Request[:]), Origin: binary.BigEndian.Uint64(o.Request[8:])}
	return v, !v.IsZero() && o.Number == anchorMark(v)
}
