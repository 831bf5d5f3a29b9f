package memcache

import "github.com/chordkv/chord/rpc/internal/item"

type lifetime = item.Lifetime

func readLifetime(text []byte) (lifetime, bool) {
	seconds, ok := signed(text)
	return lifetime(seconds), ok
}

// signed reads a time or a length. As in memcached, only the lower 32 bits of it count.
func signed(text []byte) (int32, bool) {
	n, negative, ok := item.Number(text)
	if !ok || n > 1<<63 || n == 1<<63 && !negative {
		return 0, false
	}
	if negative {
		n = -n
	}
	return int32(n), true
}
