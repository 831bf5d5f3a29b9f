package self

import (
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
)

// SetLateness makes the transport's failure detectors use a signal. Call it before the first RPC.
func (i internals) SetLateness(s lateness.Signal) { i.l.lateness = s }

// Lateness is LatenessOf.
func (i internals) Lateness() lateness.Signal { return LatenessOf(i.l) }

// WarnLate asks the peers for grace, if the server has Links. It never blocks.
func (i internals) WarnLate(grace time.Duration) {
	if i.l.links != nil {
		i.l.links.Late(grace)
	}
}

// LatenessOf returns what SetLateness has set, or lateness.Unmeasured.
func LatenessOf(l *Local) lateness.Signal {
	if l.lateness == nil {
		return lateness.Unmeasured{}
	}
	return l.lateness
}
