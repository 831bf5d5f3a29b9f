package host

import (
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/setaside"
)

// newOffline returns what serves the clients of a peer.
func (f *forcedElections) newOffline() *setaside.Offline {
	return setaside.NewOffline(f.replayer, setaside.Peer{
		Copy: memberCopy{f.core.Internal(contract.InModule{}).Copy(), f.member}, Do: f.core.Do, Report: f.replayed,
		Overwritten: func(_, _ []byte) {}, // "chord gc-chunks" frees the blocks
	})
}
