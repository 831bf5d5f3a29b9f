package item

import (
	"time"

	"github.com/chordkv/chord/node"
)

// Lifetime is an expiry time as clients write it: 0 for never, seconds from now up to 30 days, and otherwise seconds
// since 1970. A negative lifetime expires at once.
type Lifetime int64

const maxRelative Lifetime = 60 * 60 * 24 * 30

// Expire sets the expiry of a write.
func (l Lifetime) Expire(op *node.Op) {
	switch {
	case l == 0:
		op.TTL = node.Forever
	case l < 0:
		op.Expires = 1 // long ago
	case l <= maxRelative:
		op.TTL = time.Duration(l) * time.Second
	default:
		op.Expires = int64(l) * 1000
	}
}

// Over reports whether an item with this lifetime expires at once.
func (l Lifetime) Over() bool { return l < 0 || l > maxRelative && int64(l) <= time.Now().Unix() }

// Left returns the time until the lifetime ends, or 0 if it never does.
func (l Lifetime) Left() time.Duration {
	var op node.Op
	l.Expire(&op)
	return left(&op, nil)
}

// outlasts reports whether the lifetime ends after a TTL, which is 0 for an item that never expires.
func (l Lifetime) outlasts(ttl time.Duration) bool {
	return ttl > 0 && l > 0 && Seconds(ttl) < Seconds(l.Left())
}

// left returns the TTL of an item after a write, or 0 if the item never expires.
func left(write *node.Op, old *node.Result) time.Duration {
	switch {
	case write.Expires != 0:
		return max(time.Until(time.UnixMilli(write.Expires)), 1)
	case write.TTL == node.Forever:
		return 0
	case write.TTL > 0:
		return write.TTL
	}
	return old.Left
}

// Seconds returns a TTL as clients read it, with -1 for an item that never expires.
func Seconds(ttl time.Duration) int64 {
	if ttl == 0 {
		return -1
	}
	return int64((ttl + time.Second - 1) / time.Second)
}
