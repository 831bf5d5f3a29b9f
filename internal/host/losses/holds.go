package losses

import (
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// An open entry keeps "chord gc-chunks" from deleting blocks. A peer that keeps a chunked value as a conflict needs that
// protection for as long as it keeps the value. The entry of a forced election cannot provide it, because that entry ends
// with the replay, and an offline write has no such entry. The peer therefore opens a hold, which is an entry that
// reports no loss.

// IsHold reports whether an entry is a hold. A hold awaits one disk, but names no election.
func IsHold(e *chordv1.ForcedElection) bool {
	return len(e.GetReplay().GetDisks()) == 1 && len(e.GetReplay().GetOwner()) == 0
}

// SetHold opens or acknowledges the hold of this server's disk. It does not wait for the disk.
func (l *Ledger) SetHold(own forced.Disk, addr string, needed bool) {
	open := l.Open()
	i := slices.IndexFunc(open, func(e *chordv1.ForcedElection) bool {
		return IsHold(e) && forced.Disk(e.GetReplay().GetDisks()[0]) == own
	})
	switch {
	case needed && i < 0:
		l.Add(&chordv1.ForcedElection{
			AtMs: time.Now().UnixMilli(), Missed: []string{addr}, Replay: &chordv1.AwaitedReplay{Disks: []uint64{uint64(own)}},
		})
	case !needed && i >= 0:
		l.merge(&chordv1.LossRecord{Acknowledged: []uint64{open[i].GetId()}})
	}
}
