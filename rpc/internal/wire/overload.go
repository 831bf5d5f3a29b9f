package wire

import (
	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
)

// ErrOverloaded refuses an operation that has not been admitted. It matches load.ErrOverloaded, and also
// access.ErrCrowded, from which every client knows that nothing was applied.
var ErrOverloaded = errlike.New(access.ErrCrowded, "%w; retry later", load.ErrOverloaded)

// CostOf estimates the work of an operation.
func CostOf(op *node.Op) load.Cost {
	switch op.Kind {
	case node.OpGet:
		return load.Read
	case node.OpTxn, node.OpProgram:
		return load.Program + load.Bytes(len(op.Value))
	}
	return load.Write + load.Bytes(len(op.Value))
}
