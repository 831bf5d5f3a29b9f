package sim

import (
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// ackedWrite is the newest acknowledged write of a key. A get that starts later must not return anything older.
type ackedWrite struct {
	version node.Version
	gone    bool  // the write was a delete, or an unacknowledged delete may have followed it
	expires int64 // Unix milliseconds; 0 means no expiry
}

// ackedWrites detects stale reads by comparing each get with the writes acknowledged before it began. A key that was
// lost with all its replicas counts as stale, like a key read from a lagging replica.
type ackedWrites struct {
	keys   map[string]ackedWrite
	placed []placedKey   // the same keys
	ahead  time.Duration // how far a clock may be ahead
}

func (p *ackedWrites) begin(op *Operation) {
	if op.Kind == OpGet {
		op.owed = p.keys[string(op.Key)]
	}
}

func (p *ackedWrites) end(op *Operation) {
	switch {
	case op.Kind == OpLookup || isCommand(op.Kind):
	case op.Kind == OpGet && op.Outcome == Done:
		r, owed := &op.Result, &op.owed
		op.Judged, op.Stale = true, owed.version.Newer(r.Version) && (r.Found || p.mustExist(owed, op.End))
	case op.Kind == OpGet:
	case op.Outcome == Done && !op.Result.Offline: // The ring owes nobody an offline write before its replay.
		p.acknowledged(op)
	case op.ends() && op.Outcome != Failed:
		p.mayBeGone(op.Key)
	}
}

// mustExist reports whether the value of a write can have been neither deleted nor expired by the given time.
func (p *ackedWrites) mustExist(w *ackedWrite, at time.Duration) bool {
	return !w.gone && (w.expires == 0 || millis(at+p.ahead) < w.expires)
}

func (p *ackedWrites) mayBeGone(key []byte) {
	if k, ok := p.keys[string(key)]; ok {
		k.gone = true
		p.keys[string(key)] = k
	}
}

func (p *ackedWrites) acknowledged(op *Operation) {
	before, now := p.keys[string(op.Key)], ackedWrite{op.Result.Version, op.Kind == OpDelete, op.Result.Expires}
	if op.Kind == OpCas || op.Kind == OpIncr {
		now.expires = before.expires // these operations keep the TTL
	}
	p.record(op.Key, op.ID, now)
}

// record notes a write of the key at a position, unless a newer write is known.
func (p *ackedWrites) record(key []byte, at ring.ID, w ackedWrite) {
	before, known := p.keys[string(key)]
	if !w.version.Newer(before.version) {
		return
	}
	if !known {
		p.placed = append(p.placed, placedKey{name: string(key), id: at})
	}
	p.keys[string(key)] = w
}
