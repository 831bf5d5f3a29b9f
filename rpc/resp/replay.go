package resp

import (
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
)

// Replay applies Redis commands to a single key in memory, without a ring. An import uses it to compute a key's final
// value from the commands in a Redis append-only file (AOF).
type Replay = redis.Replay

// ErrTooLarge means that the value in a [Replay] has exceeded its size limit. The Replay must not be used afterwards.
var ErrTooLarge = redis.ErrTooLarge

// ReplayOf returns a [Replay] that starts from an existing value. The first argument is the value's data type, and b is
// the encoded value. If b is nil, the key does not exist initially.
func ReplayOf(form node.Form, b []byte) *Replay { return redis.ReplayOf(form, b) }
