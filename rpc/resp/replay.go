package resp

import (
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
)

// Replay holds one key in memory while commands are applied to it, without a ring. Importers use it to compute the
// result of an append-only file.
type Replay = redis.Replay

// ErrTooLarge means that the value in a [Replay] has exceeded its size limit. The Replay must not be used afterwards.
var ErrTooLarge = redis.ErrTooLarge

// ReplayOf returns a key with the given type and encoded value. If b is nil, the key does not exist.
func ReplayOf(form node.Form, b []byte) *Replay { return redis.ReplayOf(form, b) }
