package serve

import (
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// overwritten reports whether a plain write may be acknowledged as overwritten. An earlier owner has assigned it a
// version, but an election may have discarded that record.
//
// That does not matter if another plain write has followed, because the request can be ordered just before that write.
// A program, however, has read the key. If it did not see the request, acknowledging the request would lose it (mutant
// OverwrittenByReader).
func (w *write) overwritten(latest *kv.Record) bool {
	// The History begins with the last write that did not need one. That is a plain write, an unconditional part of a
	// transaction, or a program's write through a journal. From data format 8 on, only the last lacks a request ID.
	// If the History is truncated, tookEffect reports an unknown outcome in any case.
	writer := latest.Request
	if latest.History.Len() > 0 {
		writer = latest.History.At(0).Request
	}
	plain := writer != (kv.RequestID{}) && w.server.writesFormat8()
	_, replaced := w.server.replica.Requests().Find(replacedID(w.Request))
	return plain || replaced || mutant.OverwrittenByReader.On()
}

// noteReplaced remembers that another owner's write has survived the election. The caller is about to replace its
// record with the version next, which has no History. Writes that are too old to be retried are skipped, because they
// would only displace other requests.
func (s *Server) noteReplaced(latest *kv.Record, next kv.Version) {
	recent := latest.Version.Time+hlc.SpanOf(replica.RequestMemory+replica.RequestDelay) > next.Time
	if recent && latest.Version.Origin != s.replica.Clock.Origin && latest.Request != (kv.RequestID{}) {
		s.replica.Requests().Add(replacedID(latest.Request), latest.Version)
	}
}

// replacedID returns the ID under which noteReplaced enters a request into the request table.
func replacedID(r kv.RequestID) kv.RequestID {
	for i := range r {
		r[i] = ^r[i]
	}
	return r
}
