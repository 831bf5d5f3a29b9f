package redis

import (
	"bytes"
	"slices"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// listCommands are the commands on lists.
var listCommands = []Command{
	{
		Name: "lpush", Syntax: "key element [element ...]", Arity: -3, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "list", Since: "1.0.0",
		ParseKey: push(head, false),
	},
	{
		Name: "rpush", Syntax: "key element [element ...]", Arity: -3, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "list", Since: "1.0.0",
		ParseKey: push(tail, false),
	},
	{
		Name: "lpushx", Syntax: "key element [element ...]", Arity: -3, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "list", Since: "2.2.0",
		ParseKey: push(head, true),
	},
	{
		Name: "rpushx", Syntax: "key element [element ...]", Arity: -3, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "list", Since: "2.2.0",
		ParseKey: push(tail, true),
	},
	{Name: "lpop", Syntax: "key [count]", Arity: -2, Flags: Write | Fast, Keys: oneKey, Group: "list", Since: "1.0.0", ParseKey: pop("lpop", head)},
	{Name: "rpop", Syntax: "key [count]", Arity: -2, Flags: Write | Fast, Keys: oneKey, Group: "list", Since: "1.0.0", ParseKey: pop("rpop", tail)},
	{
		Name: "blpop", Syntax: "key [key ...] timeout", Arity: -3, Flags: Write | Blocks, Keys: KeySpec{1, -2, 1}, Group: "list", Since: "2.0.0",
		ParseBlocking: popWaiting(head), ParseKey: withoutBlocking(popWaiting(head), (*Reply).NullArray), Differs: popDiffers,
	},
	{
		Name: "brpop", Syntax: "key [key ...] timeout", Arity: -3, Flags: Write | Blocks, Keys: KeySpec{1, -2, 1}, Group: "list", Since: "2.0.0",
		ParseBlocking: popWaiting(tail), ParseKey: withoutBlocking(popWaiting(tail), (*Reply).NullArray), Differs: popDiffers,
	},
	popping("lmpop", "list", [2]string{"LEFT", "RIGHT"}, popElements),
	popping("blmpop", "list", [2]string{"LEFT", "RIGHT"}, popElements),
	{Name: "llen", Syntax: "key", Arity: 2, Flags: ReadOnly | Fast, Keys: oneKey, Group: "list", Since: "1.0.0", ParseKey: always(readCollection(node.List, replyLen))},
	{Name: "lrange", Syntax: "key start stop", Arity: 4, Flags: ReadOnly, Keys: oneKey, Group: "list", Since: "1.0.0", ParseKey: listRange},
	{Name: "lindex", Syntax: "key index", Arity: 3, Flags: ReadOnly, Keys: oneKey, Group: "list", Since: "1.0.0", ParseKey: listIndex},
	{Name: "lset", Syntax: "key index element", Arity: 4, Flags: Write | DenyOOM, Keys: oneKey, Group: "list", Since: "1.0.0", ParseKey: listSet},
	{Name: "ltrim", Syntax: "key start stop", Arity: 4, Flags: Write, Keys: oneKey, Group: "list", Since: "1.0.0", ParseKey: listTrim},
	{
		Name: "linsert", Syntax: "key BEFORE|AFTER pivot element", Arity: 5, Flags: Write | DenyOOM, Keys: oneKey, Group: "list", Since: "2.2.0",
		ParseKey: listInsert,
	},
	{Name: "lrem", Syntax: "key count element", Arity: 4, Flags: Write, Keys: oneKey, Group: "list", Since: "1.0.0", ParseKey: listRemove},
	{
		Name: "lpos", Syntax: "key element [RANK rank] [COUNT num-matches] [MAXLEN len]", Arity: -3, Flags: ReadOnly, Keys: oneKey, Group: "list", Since: "6.0.6",
		ParseKey: listPositions,
	},
}

// listEnd is the head or the tail of a list.
type listEnd bool

const (
	head listEnd = false
	tail listEnd = true
)

// parseEnds parses the two LEFT or RIGHT arguments of LMOVE.
func parseEnds(args [][]byte) (from, to listEnd, err error) {
	for i, at := range []*listEnd{&from, &to} {
		switch string(bytes.ToUpper(args[i])) {
		case "LEFT":
			*at = head
		case "RIGHT":
			*at = tail
		default:
			return from, to, ErrSyntax
		}
	}
	return from, to, nil
}

// push returns the ParseKey of a command that pushes elements. If there is set, the list must already exist.
func push(at listEnd, there bool) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		return func(v *Value, w *Reply) {
			v.editCollection(node.List, at.pushEvent(), w, func(list *collection.Collection, w *Reply) bool {
				if there && list.Len() == 0 {
					w.Integer(0)
					return false
				}
				putAt(list, at, args[1:])
				replyLen(list, w)
				return true
			})
		}, nil
	}
}

// putAt pushes elements onto one end, one at a time.
func putAt(list *collection.Collection, at listEnd, elements items) {
	if at == tail {
		list.Insert(list.Len(), elements)
		return
	}
	if len(elements) > 1 {
		elements = slices.Clone(elements)
		slices.Reverse(elements)
	}
	list.Insert(0, elements)
}

const errNegative Error = "ERR value is out of range, must be positive"

// pop returns the ParseKey of LPOP or RPOP.
func pop(name string, at listEnd) func([][]byte) (Change, error) {
	popOne := orElse(editCollection(node.List, at.popEvent(), func(list *collection.Collection, w *Reply) bool {
		return w.popped(takeFrom(list, at, 1))
	}), (*Reply).Null)
	return func(args [][]byte) (Change, error) {
		switch len(args) {
		case 1:
			return popOne, nil
		case 2:
		default:
			return nil, WrongArity(name)
		}
		n, ok := ParseInt(args[1])
		if !ok || n < 0 {
			return nil, errNegative
		}
		return editCollection(node.List, at.popEvent(), func(list *collection.Collection, w *Reply) bool {
			if list.Len() == 0 {
				w.NullArray()
				return false
			}
			taken := takeFrom(list, at, n)
			w.Array(len(taken))
			return w.popped(taken)
		}), nil
	}
}

// takeFrom pops up to count elements from one end, and returns them in that order.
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

// popped writes each element, and reports whether there were any.
func (w *Reply) popped(taken items) bool {
	for _, element := range taken {
		w.Bulk(element)
	}
	return len(taken) > 0
}
