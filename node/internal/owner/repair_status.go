package owner

import (
	"time"

	"github.com/chordkv/chord/node/kv"
)

// RepairStatus implements Process.RepairStatus. It sums up the progress of the repairs of all virtual nodes.
func (o *Owner) RepairStatus() kv.RepairStatus {
	s := kv.RepairStatus{Waiting: o.repairs.inLine()}
	for _, n := range o.Nodes {
		switch settled, held := n.Settled(); {
		case n.Snap.Load().Serving && !settled:
			s.Behind++
		case held:
			s.Held++
			s.HeldTime = max(s.HeldTime, n.heldFor(o.Steady(), o.grace()))
		}
		progress := n.progress.Load()
		if progress == nil {
			continue
		}
		s.Comparing++
		moved, left := progress.Moved.Load(), progress.Left.Load()
		s.Moved += moved
		s.Bytes += progress.Bytes.Load()
		s.Left += left
		if moved > 0 { // Repairs run in parallel, so the slowest one determines the remaining time.
			s.LeftTime = max(s.LeftTime, time.Duration(float64(o.Steady().Sub(progress.Began))/float64(moved)*float64(left)))
		}
	}
	return s
}
