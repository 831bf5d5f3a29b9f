package node

import "github.com/chordkv/chord/internal/restoring"

func init() {
	restoring.OfProcess = func(process any) restoring.Server {
		if p, ok := process.(*Process); ok && p.server != nil {
			return p.server
		}
		return nil
	}
}
