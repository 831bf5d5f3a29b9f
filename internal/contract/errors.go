package contract

import (
	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/kv"
)

// ErrNoTime means that the owner has not started a write, because the write has waited for memory until too little time
// was left. Nothing was applied, and a retry would have even less time. Other servers receive it as kv.ErrQueued.
var ErrNoTime = errlike.New(kv.ErrQueued, "the write has waited too long behind other writes of large values")
