package node

import "github.com/chordkv/chord/internal/cut"

func init() {
	cut.Begin = func(process any) (cut.Session, error) {
		if p, ok := process.(*Process); ok && p.server != nil {
			return p.server.BeginSnapshot(), nil
		}
		return nil, ErrNotReady
	}
}
