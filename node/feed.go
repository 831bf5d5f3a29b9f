package node

import "github.com/chordkv/chord/internal/feed"

func init() {
	feed.OfProcess = func(process any) feed.Owner {
		if p, ok := process.(*Process); ok && p.server != nil {
			return p.server
		}
		return nil
	}
}
