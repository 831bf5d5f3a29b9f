package node

import "github.com/chordkv/chord/internal/census"

func init() {
	census.OfProcess = func(process any) census.Server {
		if p, ok := process.(*Process); ok && p.server != nil {
			return p.server
		}
		return nil
	}
}
