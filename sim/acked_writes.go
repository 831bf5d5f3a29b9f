package sim

import (
	"time"

	"github.com/chordkv/chord/node"
)

// ackedWrite is what a get of a key owes to clients: the newest write that one of them was told has taken effect.
type ackedWrite struct {
	version node.Version
	gone    bool  // it was a delete; or one may have taken effect since, of which nobody was told
	expires int64 // in milliseconds since 1970; 0 for never
}

// ackedWrites judges the gets of a run by what was acknowledged before they began, whatever has become of it. Keys that
// were lost with all their replicas count as much as those that one replica is behind with.
type ackedWrites struct {
	keys  map[string]ackedWrite
	ahead time.Duration // that a clock may be
}

func (p *ackedWrites) begin(op *Operation) {
	if op.Kind == OpGet {
		op.owed = p.keys[string(op.Key)]
	}
}

func (p *ackedWrites) end(op *Operation) {
	switch {
	case op.Kind == OpLookup:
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
		now.expires = before.expires // it stays
	}
	if now.version.Newer(before.version) {
		p.keys[string(op.Key)] = now
	}
}
