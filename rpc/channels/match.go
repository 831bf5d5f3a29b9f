package channels

import "github.com/chordkv/chord/internal/redis"

// Match reports whether name matches a Redis glob pattern. In the pattern, * matches any sequence of bytes, ? matches
// one byte, [a-c] matches one byte in the set, and [^a-c] matches one byte that is not in the set. A backslash escapes
// the next byte. Match runs in O(len(pattern) × len(name)) time.
func Match(pattern, name []byte) bool { return redis.Match(pattern, name) }
