package wire

import (
	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/rpc/access"
)

// ErrOverloaded refuses an operation that has not been admitted. It matches load.ErrOverloaded, and also
// access.ErrCrowded, from which every client knows that nothing was applied.
var ErrOverloaded = errlike.New(access.ErrCrowded, "%w; retry later", load.ErrOverloaded)
