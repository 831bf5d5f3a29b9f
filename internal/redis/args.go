package redis

import (
	"bytes"

	"github.com/chordkv/chord/ring"
)

// ParseInt parses an integer as strictly as Redis does: no plus sign, spaces or leading zeros.
func ParseInt(s []byte) (n int64, ok bool) {
	digits := s
	if len(s) > 0 && s[0] == '-' {
		digits = s[1:]
	}
	if len(digits) == 0 || len(digits) > 19 || digits[0] == '0' && len(s) > 1 {
		return 0, false
	}
	var sum uint64
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		sum = sum*10 + uint64(c-'0') // 19 digits fit
	}
	if len(digits) < len(s) {
		return -int64(sum), sum <= 1<<63
	}
	return int64(sum), sum < 1<<63
}

// OneTag reports whether the keys, of which there is at least one, are all equal or all have the same hash tag in
// braces.
func OneTag(keys [][]byte) bool {
	tag := ring.Tag(keys[0])
	for _, key := range keys[1:] {
		if !bytes.Equal(key, keys[0]) && (len(tag) == len(keys[0]) || !bytes.Equal(ring.Tag(key), tag) || len(tag) == len(key)) {
			return false
		}
	}
	return true
}

// countedKeys splits arguments that begin with numkeys into the keys and the rest.
func countedKeys(name string, args [][]byte) (names, rest [][]byte, err error) {
	n, ok := ParseInt(args[0])
	switch rest = args[1:]; {
	case !ok:
		return nil, nil, ErrInteger
	case n < 1:
		return nil, nil, Error("ERR at least 1 input key is needed for '" + name + "' command")
	case n > int64(len(rest)):
		return nil, nil, ErrSyntax
	}
	return rest[:n], rest[n:], nil
}
