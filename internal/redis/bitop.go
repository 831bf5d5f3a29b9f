package redis

import (
	"crypto/subtle"
	"strings"
)

const errBitNot Error = "ERR BITOP NOT must be called with a single source key."

// bitOperations combine a source into a result that is at least as long. The source counts as padded with zeros. NOT
// has only one source, which it inverts.
var bitOperations = map[string]func(result, source []byte){
	"and": func(result, source []byte) {
		for i, c := range source {
			result[i] &= c
		}
		clear(result[len(source):])
	},
	"or": func(result, source []byte) {
		for i, c := range source {
			result[i] |= c
		}
	},
	"xor": func(result, source []byte) { subtle.XORBytes(result, result, source) },
	"not": func(result, source []byte) {
		for i, c := range source {
			result[i] = ^c
		}
	},
}

// bitOp parses BITOP. Its keys are the destination and then the sources.
func bitOp(args [][]byte) ([][]byte, Txn, error) {
	name, keys := strings.ToLower(Excerpt(args[1], 4)), args[2:]
	switch {
	case bitOperations[name] == nil:
		return keys, nil, ErrSyntax
	case name == "not" && len(keys) != 2:
		return keys, nil, errBitNot
	}
	return keys, func(values []*Value, w *Reply) {
		destination, sources := values[0], values[1:]
		size := 0
		for _, v := range sources {
			if err := v.plain(); err != nil {
				w.Fail(err)
				return
			}
			size = max(size, len(v.bytes))
		}
		if size == 0 {
			destination.deleteKey()
		} else if destination.charge(size) == nil {
			destination.setString(combineBits(name, sources, size), expiry{})
		}
		w.Integer(int64(size))
	}, nil
}

// combineBits applies one of the bitOperations. It reads each distinct source at most once, because a short command can
// name a large value any number of times.
func combineBits(name string, sources []*Value, size int) []byte {
	result := make([]byte, size)
	if name == "and" {
		copy(result, sources[0].bytes)
	}
	times := make(map[*Value]int)
	for _, v := range sources {
		times[v]++
	}
	for v, n := range times { // the operations are commutative
		if name != "xor" || n%2 == 1 {
			bitOperations[name](result, v.bytes)
		}
	}
	return result
}
