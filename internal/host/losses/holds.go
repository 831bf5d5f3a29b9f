package losses

import (
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A hold is an entry that reports no loss. It says that a peer keeps a chunked value as a conflict, and so keeps
// "chord gc-chunks" from deleting that value's blocks, however long the peer is away. A possible loss does that too,
// but it ends with the replay, and the conflict of an offline write comes with none.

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
