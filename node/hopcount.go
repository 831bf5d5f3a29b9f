package node

import "github.com/chordkv/chord/internal/hopcount"

func init() {
	hopcount.Observe = func(process any, f func(hops int)) { process.(*Process).ring.OnLookup = f }
}
