package redis

import (
	"bytes"
	"math"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// This file has the commands that pop from the first nonempty one of several lists or sorted sets.

// popDiffers describes the blocking pops.
const popDiffers = "blocked clients of different servers are served only approximately in arrival order. The clients of one server can block on at most 5,000 keys in total. Inside MULTI or a script, all keys must have the same hash tag"

// oneAtOnce describes LMPOP and ZMPOP.
const oneAtOnce = "inside MULTI or a script, all keys must have the same hash tag"

// popping returns the command LMPOP, ZMPOP, BLMPOP or BZMPOP.
func popping(name, group string, ends [2]string, take func(key []byte, last bool, count int64) Change) Command {
	c := Command{
		Name: name, Syntax: "numkeys key [key ...] " + ends[0] + "|" + ends[1] + " [COUNT count]", Arity: -4, Flags: Write | MovableKeys,
		Group: group, Since: "7.0.0", numKeysAt: 1, Differs: oneAtOnce,
	}
	form := node.List
	if group == "sorted-set" {
		form = node.SortedSet
	}
	if name[0] == 'b' {
		c.Syntax, c.Arity, c.Flags, c.numKeysAt, c.Differs = "timeout "+c.Syntax, -5, Write|MovableKeys|Blocks, 2, popDiffers
	}
	c.ParseBlocking = func(args [][]byte) (*Blocking, error) {
		keys, last, count, err := parsePopping(args[c.numKeysAt:], ends)
		w := &Blocking{Keys: keys, Form: form, NoWait: c.numKeysAt == 1, Take: func(key []byte) Change { return take(key, last, count) }}
		if err == nil && !w.NoWait {
			w.Timeout, err = parseTimeout(args[1])
		}
		return w, err
	}
	c.ParseKey = func(args [][]byte) (Change, error) {
		return withoutBlocking(c.ParseBlocking, (*Reply).NullArray)(args[1:])
	}
	return c
}

// parsePopping parses numkeys, the keys, the end to pop from, and COUNT.
func parsePopping(args [][]byte, ends [2]string) (keys [][]byte, last bool, count int64, err error) {
	n, ok := ParseInt(args[0])
	if !ok || n < 1 {
		return nil, false, 0, Error("ERR numkeys should be greater than 0")
	}
	if n >= int64(len(args)-1) {
		return nil, false, 0, ErrSyntax
	}
	keys, args = args[1:n+1], args[n+1:]
	last = bytes.EqualFold(args[0], []byte(ends[1]))
	switch {
	case !last && !bytes.EqualFold(args[0], []byte(ends[0])):
		return nil, false, 0, ErrSyntax
	case len(args) == 1:
		return keys, last, 1, nil
	case len(args) == 2 || !bytes.EqualFold(args[1], []byte("count")):
		return nil, false, 0, ErrSyntax
	}
	count, ok = ParseInt(args[2])
	switch {
	case !ok || count < 1:
		return nil, false, 0, Error("ERR count should be greater than 0")
	case len(args) > 3:
		return nil, false, 0, ErrSyntax
	}
	return keys, last, min(count, math.MaxInt32), nil
}

// popElements pops from a list, and replies with the key and the elements.
func popElements(key []byte, last bool, count int64) Change {
	return editCollection(node.List, listEnd(last).popEvent(), func(list *collection.Collection, w *Reply) bool {
		taken := takeFrom(list, listEnd(last), count)
		if len(taken) == 0 {
			return false
		}
		w.Array(2)
		w.Bulk(key)
		w.Array(len(taken))
		return w.popped(taken)
	})
}

// popRanked pops from a sorted set, and replies with the key and the members with their scores.
func popRanked(key []byte, greatest bool, count int64) Change {
	return popScores(greatest, count, func(taken sorted, w *Reply) {
		if len(taken) == 0 {
			return
		}
		w.Array(2)
		w.Bulk(key)
		w.Array(len(taken))
		for _, m := range taken {
			w.Array(2)
			w.Bulk(m.member)
			w.score(m.score)
		}
	})
}

// popRankedWaiting parses BZPOPMIN and BZPOPMAX.
func popRankedWaiting(greatest bool) func([][]byte) (*Blocking, error) {
	return func(args [][]byte) (*Blocking, error) {
		last := len(args) - 1
		timeout, err := parseTimeout(args[last])
		return &Blocking{Keys: args[:last], Form: node.SortedSet, Timeout: timeout, Take: func(key []byte) Change {
			return popScores(greatest, 1, func(taken sorted, w *Reply) {
				if len(taken) > 0 {
					w.Array(3)
					w.Bulk(key)
					w.Bulk(taken[0].member)
					w.score(taken[0].score)
				}
			})
		}}, err
	}
}
