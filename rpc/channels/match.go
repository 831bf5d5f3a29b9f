package channels

import "github.com/chordkv/chord/internal/redis"

// Match reports whether name matches a Redis glob pattern: * matches any sequence of bytes, ? one byte, [a-c] one byte
// of a set, and [^a-c] one byte outside it. A backslash escapes the next byte. The running time is at most proportional
// to the product of the two lengths.
func Match(pattern, name []byte) bool { return redis.Match(pattern, name) }
