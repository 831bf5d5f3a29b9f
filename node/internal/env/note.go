package env

import (
	"errors"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Turn returns the turn at which an operation on a key at this place begins, 0 if operations there are not noted.
func (e *Env) Turn(place ring.ID) uint64 {
	if notes := e.Events.Notes; notes != nil && notes.Chosen(place) {
		return notes.Turn()
	}
	return 0
}

// Saw notes the answer to an operation that began at a turn, if the answer shows a version that was in effect since
// then.
func (e *Env) Saw(began uint64, place ring.ID, op *kv.Op, r *kv.Result, err error) {
	if began == 0 || op.Kind == kv.OpTxn || op.Kind == kv.OpProgram || e.Need(op.Level, e.Config.ReadQuorum, 2) < 2 || e.Need(op.Level, e.Config.WriteQuorum, 2) < 2 {
		return // one answer alone guarantees nothing that could be checked
	}
	n := kv.Note{By: e.Address, Begin: began, Place: place, Key: op.Key, Version: r.Version}
	var refused *kv.ConditionError
	switch {
	case errors.As(err, &refused):
		n.Version, n.Gone = refused.Version, !refused.Found
	case err != nil:
		return
	case op.Reads():
		if n.Gone = !r.Found || r.Expires != 0; r.Found && !op.Bare {
			n.Value = known(r.Value)
		}
	case !r.Fresh:
		return
	default:
		n.Begin = 0
	}
	n.End = e.Events.Notes.Turn()
	e.Events.Notes.Note(n)
}

// Gave notes the version that an owner has given to a write, with the turn at which the owner began: a repetition of
// the request could show the version before this note is taken.
func (e *Env) Gave(began uint64, r *kv.Record, kind kv.NoteKind, found kv.Version) {
	if began == 0 {
		return
	}
	n := kv.Note{
		Kind: kind, By: e.Address, Begin: began, Place: r.Place, Key: r.Key, Version: r.Version, Found: found,
		Gone: r.Tombstone || r.Expires != 0, Request: r.Request,
	}
	if !r.Tombstone {
		n.Value = known(r.Value)
	}
	e.Events.Notes.Note(n)
}

// known returns the value, or an empty one for nil: in a note nil means that the value is not known.
func known(value []byte) []byte {
	if value == nil {
		return []byte{}
	}
	return value
}
