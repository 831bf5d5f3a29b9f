package serve

import (
	"strings"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// recordOptions says which version a new record gets, and what it keeps for the recognition of retries.
type recordOptions struct {
	history  historyRule
	receipts kv.Receipts
	window   *historyWindow // may be nil
	version  kv.Version     // from view.NextVersion, or zero for a new one
	// unchanged is true if the record has the contents of the one that it replaces; see forced.Rewritten.
	unchanged bool
	// droppedBytes is the length of the replaced value, if the turn has dropped that; see turn.spareValue.
	droppedBytes int
}

// historyRule says which History a new record gets.
type historyRule uint8

const (
	// keepHistory appends the write to the key's History, and starts one if there is none.
	keepHistory historyRule = iota
	// continueHistory is like keepHistory, but starts a History only for a value with pages or blocks, or on a peer.
	continueHistory
	// briefHistory reduces the History to this one write. It is for pages and journals, which are written often, and
	// whose writers never need an old outcome.
	briefHistory
)

// historyWindow lets the consecutive histories of a busy key share their memory. Each of them is the previous one
// without its oldest outcome and with a new one, so they are overlapping parts of one list of outcomes.
type historyWindow struct{ all strings.Builder }

// truncatedFlags is the first byte of a History that has discarded outcomes.
var truncatedFlags = kv.HistoryOf(kv.Outcome{})[0]

// extend returns h.With(o). w may be nil.
func (w *historyWindow) extend(h kv.History, o kv.Outcome) kv.History {
	if w == nil || h.Len() < kv.MaxOutcomes {
		return h.With(o)
	}
	// A History starts with its flags. The last byte of the outcome that drops out must be able to serve as those.
	outcome := string(kv.History("").With(o)[1:])
	if h[len(outcome)] != truncatedFlags {
		return h.With(o)
	}
	if !strings.HasSuffix(w.all.String(), string(h)) || w.all.Cap()-w.all.Len() < len(outcome) {
		w.all.Reset()
		w.all.Grow(2 * len(h))
		w.all.WriteString(string(h))
	}
	w.all.WriteString(outcome)
	return kv.History(w.all.String()[w.all.Len()-len(h):])
}

// withoutAnonymous drops the last outcome of a History if it has no request ID, like that of a program. No retry looks
// for such an outcome, so the History remains complete. The first outcome stays, because it says how far back the
// History reaches. A peer-to-peer ring keeps all versions, by which a returning peer tells old values from conflicts.
func withoutAnonymous(h kv.History) kv.History {
	n := h.Len()
	if n < 2 || h.At(n-1).Request != (kv.RequestID{}) {
		return h
	}
	return h[:len(h)-(len(h)-1)/n]
}

// build evaluates a write against latest, the newest record of its key, and sets next to the record that replaces it.
// The new version is newer than that of latest, or else the replicas would ignore it (mutant.VersionBelow).
func (s *Server) build(next *kv.Record, op *kv.Op, latest *kv.Record, how recordOptions) (outcome kv.Outcome, err error) {
	s.replica.Requests().Outcomes.Add(latest)
	visible := s.replica.Lapsed(*latest)
	*next = kv.Record{
		Place: latest.Place, Key: latest.Key, Request: op.Request,
		Tombstone: op.Kind == kv.OpDelete, Manifest: op.Kind == kv.OpManifest,
		Flags: op.Flags, Form: op.Form, Receipts: how.receipts,
	}
	outcome = kv.Outcome{Request: op.Request, Existed: visible.Exists()}
	if err := op.CheckCondition(&visible); err != nil {
		return outcome, err
	}
	if next.Value, outcome.Number, err = op.Combine(&visible); err != nil {
		return outcome, err
	}
	if op.Kind.Builds() && visible.Exists() {
		next.Flags, next.Form = visible.Flags, visible.Form
	}
	if err := s.checkRecordSize(next, latest, how.droppedBytes); err != nil {
		return outcome, err
	}
	began := s.Turn(next.Place)
	if next.Version = how.version; next.Version.IsZero() {
		next.Version, err = s.nextVersion(latest.Version, op.Deadline)
	} else if s.overdue(op.Deadline) {
		err = kv.ErrOverdue
	}
	if err != nil {
		return outcome, err
	}
	if how.unchanged && s.Config.PeerToPeer && !s.Cached(latest) && !mutant.RewriteOutranks.On() {
		next.Version = forced.Rewritten(latest.Version, s.Runtime.Uint64())
	}
	outcome.Version = next.Version
	next.Expires = s.replica.Clock.Expiry(op, next.Version)
	if op.KeepsExpiry() && !next.Tombstone && visible.Exists() {
		next.Expires = visible.Expires
	}
	_, paged := next.Pages()
	switch {
	case how.history == briefHistory:
		next.History = kv.HistoryOf(outcome)
	case op.Request == (kv.RequestID{}) && latest.History != "" && !s.Config.PeerToPeer:
		next.History = withoutAnonymous(latest.History).With(outcome)
	case latest.History != "":
		next.History = how.window.extend(latest.History, outcome)
		if s.Config.PeerToPeer {
			next.History = s.peerHistory(latest, next)
		}
	case how.history == keepHistory || paged || next.Manifest || s.recordsOverwrite(latest):
		previous := kv.Outcome{Request: latest.Request, Version: latest.Version, Existed: visible.Exists()}
		next.History = next.History.With(previous).With(outcome)
	}
	if next.History == "" {
		s.noteReplaced(latest, next.Version)
		s.Gave(began, next, kv.NoteGiven, kv.Version{})
	} else {
		s.Gave(began, next, kv.NoteBuilt, latest.Version)
	}
	return outcome, nil
}

// peerHistory adapts the History that next has inherited from latest to the replays of peers. A long History would cost
// a tombstone the space of ten others (mutant.TombstonesUnshortened).
func (s *Server) peerHistory(latest, next *kv.Record) kv.History {
	var election uint64
	if !mutant.AnchorNever.On() {
		election = s.replica.Promises.At(next.Place).Lineage.Forced
	}
	h := forced.Anchored(latest.History, next.History, election)
	if !next.Tombstone || !s.keepsDeletes(next.Key) || mutant.TombstonesUnshortened.On() {
		return h
	}
	retried := hlc.SpanOf(replica.RequestMemory + replica.RequestDelay)
	return forced.Shortened(h, next.Version.Time-min(retried, next.Version.Time), election)
}
