package sim

import (
	"time"

	"github.com/chordkv/chord/node"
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
	keys  map[string]ackedWrite
	ahead time.Duration // how far a clock may be ahead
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
		expired := owed.expires != 0 && millis(op.End+p.ahead) >= owed.expires
		op.Judged, op.Stale = true, owed.version.Newer(r.Version) && (r.Found || !owed.gone && !expired)
	case op.Kind == OpGet:
	case op.Outcome == Done:
		p.acknowledged(op)
	case op.ends() && op.Outcome != Failed:
		if k, ok := p.keys[string(op.Key)]; ok {
			k.gone = true
			p.keys[string(op.Key)] = k
		}
	}
}

func (p *ackedWrites) acknowledged(op *Operation) {
	before, now := p.keys[string(op.Key)], ackedWrite{op.Result.Version, op.Kind == OpDelete, op.Result.Expires}
	if op.Kind == OpCas || op.Kind == OpIncr {
		now.expires = before.expires // these operations keep the TTL
	}
	if now.version.Newer(before.version) {
		p.keys[string(op.Key)] = now
	}
}
