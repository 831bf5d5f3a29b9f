package node

import "github.com/chordkv/chord/internal/forced"

func init() {
	forced.Attach = func(process any, hooks forced.Hooks) {
		if p := process.(*Process); p.replica != nil {
			p.replica.Hooks = hooks
		}
	}
}
