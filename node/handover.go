package node

import "github.com/chordkv/chord/internal/handover"

func init() {
	handover.Handle = func(process any, req handover.Request) handover.State {
		p, ok := process.(*Process)
		if !ok || p.owner == nil {
			return handover.Declined
		}
		return p.owner.Handover(req)
	}
}
