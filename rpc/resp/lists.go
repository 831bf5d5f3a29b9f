package resp

import (
	"bytes"
	"slices"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// forLists are the commands on lists.
var forLists = []command{
	{
		name: "lpush", syntax: "key element [element ...]", arity: -3, flags: write | denyoom | fast, keys: oneKey, group: "list", since: "1.0.0",
		key: push(head, false),
	},
	{
		name: "rpush", syntax: "key element [element ...]", arity: -3, flags: write | denyoom | fast, keys: oneKey, group: "list", since: "1.0.0",
		key: push(tail, false),
	},
	{
		name: "lpushx", syntax: "key element [element ...]", arity: -3, flags: write | denyoom | fast, keys: oneKey, group: "list", since: "2.2.0",
		key: push(head, true),
	},
	{
		name: "rpushx", syntax: "key element [element ...]", arity: -3, flags: write | denyoom | fast, keys: oneKey, group: "list", since: "2.2.0",
		key: push(tail, true),
	},
	{name: "lpop", syntax: "key [count]", arity: -2, flags: write | fast, keys: oneKey, group: "list", since: "1.0.0", key: pop("lpop", head)},
	{name: "rpop", syntax: "key [count]", arity: -2, flags: write | fast, keys: oneKey, group: "list", since: "1.0.0", key: pop("rpop", tail)},
	{
		name: "blpop", syntax: "key [key ...] timeout", arity: -3, flags: write | blocks, keys: keys{1, -2, 1}, group: "list", since: "2.0.0",
		waits: popWaiting(head), key: atOnce(popWaiting(head), (*reply).nullArray), differs: popDiffers,
	},
	{
		name: "brpop", syntax: "key [key ...] timeout", arity: -3, flags: write | blocks, keys: keys{1, -2, 1}, group: "list", since: "2.0.0",
		waits: popWaiting(tail), key: atOnce(popWaiting(tail), (*reply).nullArray), differs: popDiffers,
	},
	popping("lmpop", "list", [2]string{"LEFT", "RIGHT"}, popElements),
	popping("blmpop", "list", [2]string{"LEFT", "RIGHT"}, popElements),
	{name: "llen", syntax: "key", arity: 2, flags: readonly | fast, keys: oneKey, group: "list", since: "1.0.0", key: always(look(node.List, sayLen))},
	{name: "lrange", syntax: "key start stop", arity: 4, flags: readonly, keys: oneKey, group: "list", since: "1.0.0", key: listRange},
	{name: "lindex", syntax: "key index", arity: 3, flags: readonly, keys: oneKey, group: "list", since: "1.0.0", key: listIndex},
	{name: "lset", syntax: "key index element", arity: 4, flags: write | denyoom, keys: oneKey, group: "list", since: "1.0.0", key: listSet},
	{name: "ltrim", syntax: "key start stop", arity: 4, flags: write, keys: oneKey, group: "list", since: "1.0.0", key: listTrim},
	{
		name: "linsert", syntax: "key BEFORE|AFTER pivot element", arity: 5, flags: write | denyoom, keys: oneKey, group: "list", since: "2.2.0",
		key: listInsert,
	},
	{name: "lrem", syntax: "key count element", arity: 4, flags: write, keys: oneKey, group: "list", since: "1.0.0", key: listRemove},
	{
		name: "lpos", syntax: "key element [RANK rank] [COUNT num-matches] [MAXLEN len]", arity: -3, flags: readonly, keys: oneKey, group: "list", since: "6.0.6",
		key: listPositions,
	},
}

// listEnd is one of a list's two.
type listEnd bool

const (
	head listEnd = false
	tail listEnd = true
)

// parseEnds reads from where an element goes to where.
func parseEnds(args [][]byte) (from, to listEnd, err error) {
	for i, at := range []*listEnd{&from, &to} {
		switch string(bytes.ToUpper(args[i])) {
		case "LEFT":
			*at = head
		case "RIGHT":
			*at = tail
		default:
			return from, to, errSyntax
		}
	}
	return from, to, nil
}

// push returns the key of a command that adds elements at an end, one after the other; if there has to be a list
// already, only then.
func push(at listEnd, there bool) func([][]byte) (change, error) {
	return func(args [][]byte) (change, error) {
		return alter(node.List, func(list *collection.Collection, w *reply) bool {
			if there && list.Len() == 0 {
				w.integer(0)
				return false
			}
			putAt(list, at, args[1:])
			sayLen(list, w)
			return true
		}), nil
	}
}

// putAt adds elements at an end, one after the other.
func putAt(list *collection.Collection, at listEnd, elements items) {
	if at == tail {
		list.Insert(list.Len(), elements)
		return
	}
	elements = slices.Clone(elements)
	slices.Reverse(elements)
	list.Insert(0, elements)
}

const errNegative failure = "ERR value is out of range, must be positive"

// pop returns the key of a command that takes an element from an end, or as many as it says.
func pop(name string, at listEnd) func([][]byte) (change, error) {
	return func(args [][]byte) (change, error) {
		switch len(args) {
		case 1:
			return orElse(alter(node.List, func(list *collection.Collection, w *reply) bool {
				return w.popped(takeFrom(list, at, 1))
			}), (*reply).null), nil
		case 2:
		default:
			return nil, wrongNumber(name)
		}
		n, ok := parseInt(args[1])
		if !ok || n < 0 {
			return nil, errNegative
		}
		return alter(node.List, func(list *collection.Collection, w *reply) bool {
			if list.Len() == 0 {
				w.nullArray()
				return false
			}
			taken := takeFrom(list, at, n)
			w.array(len(taken))
			return w.popped(taken)
		}), nil
	}
}

// takeFrom takes elements from an end of a list, and returns them in this order.
func takeFrom(list *collection.Collection, at listEnd, count int64) items {
	from, to := 0, int(min(count, int64(list.Len())))
	if at == tail {
		from, to = list.Len()-to, list.Len()
	}
	taken := list.Slice(from, to)
	if list.Cut(from, to); at == tail {
		slices.Reverse(taken)
	}
	return taken
}

// popped replies with elements that were taken, and reports whether there are any.
func (w *reply) popped(taken items) bool {
	for _, element := range taken {
		w.bulk(element)
	}
	return len(taken) > 0
}
