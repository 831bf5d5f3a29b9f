package host

import (
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/setaside"
)

// newOffline returns what serves the clients of a peer.
func (f *forcedElections) newOffline() *setaside.Offline {
	f.overwritten = make(overwrittenValues, maxOverwritten)
	return setaside.NewOffline(f.replayer, setaside.Peer{
		Copy: memberCopy{f.core.Internal(contract.InModule{}).Copy(), f.member}, Do: f.core.Do, Report: f.replayed,
		Overwritten: f.overwritten.add,
	})
}
