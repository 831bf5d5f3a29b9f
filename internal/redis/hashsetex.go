package redis

import (
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// Chord has HSETEX, although it has no field TTLs, because Redis 8 replicates HINCRBYFLOAT as HSETEX with KEEPTTL.

const errFieldTTL Error = "ERR hash-field TTLs are not supported; use EXPIRE on the whole hash, or a key for each field"

// setFieldsIf parses HSETEX.
func setFieldsIf(args [][]byte) (Change, error) {
	var pairs [][]byte
	var ifNone, ifAll bool
	for rest := args[1:]; len(rest) > 0; rest = rest[1:] {
		switch word := rest[0]; {
		case isWord(word, "ex"), isWord(word, "px"), isWord(word, "exat"), isWord(word, "pxat"):
			return nil, errFieldTTL
		case isWord(word, "keepttl"):
		case isWord(word, "fnx") && !ifAll:
			ifNone = true
		case isWord(word, "fxx") && !ifNone:
			ifAll = true
		case isWord(word, "fields") && pairs == nil && len(rest) > 1:
			n, ok := ParseInt(rest[1])
			if !ok || n < 1 {
				return nil, Error("ERR invalid number of fields")
			}
			if n > int64(len(rest)-2)/2 {
				return nil, WrongArity("hsetex")
			}
			pairs, rest = rest[2:2+2*n], rest[1+2*n:]
		default:
			return nil, ErrSyntax
		}
	}
	if pairs == nil {
		return nil, ErrSyntax
	}
	return editCollection(node.Hash, feed.HSet, func(hash *collection.Collection, w *Reply) bool {
		if ifNone || ifAll {
			for _, field := range hash.Find(column(pairs, 0, 2)...) {
				if exists := field != nil; exists != ifAll {
					w.Integer(0)
					return false
				}
			}
		}
		hash.Put(pairs)
		w.Integer(1)
		return true
	}), nil
}
