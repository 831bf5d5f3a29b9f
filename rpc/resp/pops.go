package resp

import (
	"bytes"
	"math"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// Commands that take elements from an end of the first of several lists or sorted sets that has some.

// popDiffers is what is different about those that wait.
const popDiffers = "the clients of a process come in their order, and wait for 5,000 keys at most; in MULTI and scripts, one key"

// oneAtOnce is what is different about the others.
const oneAtOnce = "in MULTI and scripts, one key"

// popping returns a command that says how many keys and elements: LMPOP, ZMPOP and, with a timeout before that, BLMPOP
// and BZMPOP.
func popping(name, group string, ends [2]string, take func(key []byte, last bool, count int64) change) command {
	c := command{
		name: name, syntax: "numkeys key [key ...] " + ends[0] + "|" + ends[1] + " [COUNT count]", arity: -4, flags: write | movable,
		group: group, since: "7.0.0", counted: 1, differs: oneAtOnce,
	}
	form := node.List
	if group == "sorted-set" {
		form = node.SortedSet
	}
	if name[0] == 'b' {
		c.syntax, c.arity, c.flags, c.counted, c.differs = "timeout "+c.syntax, -5, write|movable|blocks, 2, popDiffers
	}
	c.waits = func(args [][]byte) (*waiting, error) {
		keys, last, count, err := parsePopping(args[c.counted:], ends)
		w := &waiting{keys: keys, form: form, once: c.counted == 1, take: func(key []byte) change { return take(key, last, count) }}
		if err == nil && !w.once {
			w.timeout, err = parseTimeout(args[1])
		}
		return w, err
	}
	c.key = func(args [][]byte) (change, error) { return atOnce(c.waits, (*reply).nullArray)(args[1:]) }
	return c
}

// parsePopping reads how many keys there are, these, an end, and how many elements to take.
func parsePopping(args [][]byte, ends [2]string) (keys [][]byte, last bool, count int64, err error) {
	n, ok := parseInt(args[0])
	if !ok || n < 1 {
		return nil, false, 0, failure("ERR numkeys should be greater than 0")
	}
	if n >= int64(len(args)-1) {
		return nil, false, 0, errSyntax
	}
	keys, args = args[1:n+1], args[n+1:]
	last = bytes.EqualFold(args[0], []byte(ends[1]))
	switch {
	case !last && !bytes.EqualFold(args[0], []byte(ends[0])):
		return nil, false, 0, errSyntax
	case len(args) == 1:
		return keys, last, 1, nil
	case len(args) == 2 || !bytes.EqualFold(args[1], []byte("count")):
		return nil, false, 0, errSyntax
	}
	count, ok = parseInt(args[2])
	switch {
	case !ok || count < 1:
		return nil, false, 0, failure("ERR count should be greater than 0")
	case len(args) > 3:
		return nil, false, 0, errSyntax
	}
	return keys, last, min(count, math.MaxInt32), nil
}

// popElements takes elements from an end of a list, and replies with the key and them.
func popElements(key []byte, last bool, count int64) change {
	return alter(node.List, func(list *collection.Collection, w *reply) bool {
		taken := takeFrom(list, listEnd(last), count)
		if len(taken) == 0 {
			return false
		}
		w.array(2)
		w.bulk(key)
		w.array(len(taken))
		return w.popped(taken)
	})
}

// popRanked takes members from an end of a sorted set, and replies with the key and each with its score.
func popRanked(key []byte, greatest bool, count int64) change {
	return popScores(greatest, count, func(taken sorted, w *reply) {
		if len(taken) == 0 {
			return
		}
		w.array(2)
		w.bulk(key)
		w.array(len(taken))
		for _, m := range taken {
			w.array(2)
			w.bulk(m.member)
			w.score(m.score)
		}
	})
}

// popRankedWaiting is BZPOPMIN and BZPOPMAX.
func popRankedWaiting(greatest bool) func([][]byte) (*waiting, error) {
	return func(args [][]byte) (*waiting, error) {
		last := len(args) - 1
		timeout, err := parseTimeout(args[last])
		return &waiting{keys: args[:last], form: node.SortedSet, timeout: timeout, take: func(key []byte) change {
			return popScores(greatest, 1, func(taken sorted, w *reply) {
				if len(taken) > 0 {
					w.array(3)
					w.bulk(key)
					w.bulk(taken[0].member)
					w.score(taken[0].score)
				}
			})
		}}, err
	}
}
