package resp

import (
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// popWaiting is BLPOP and BRPOP: it takes an element from an end of the first list that has one.
func popWaiting(at listEnd) func([][]byte) (*waiting, error) {
	return func(args [][]byte) (*waiting, error) {
		last := len(args) - 1
		timeout, err := parseTimeout(args[last])
		return &waiting{keys: args[:last], form: node.List, timeout: timeout, take: func(key []byte) change {
			return alter(node.List, func(list *collection.Collection, w *reply) bool {
				if list.Len() == 0 {
					return false
				}
				w.array(2)
				w.bulk(key)
				return w.popped(takeFrom(list, at, 1))
			})
		}}, err
	}
}
