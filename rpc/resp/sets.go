package resp

import (
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// forSets are the commands on sets.
var forSets = []command{
	{
		name: "sadd", syntax: "key member [member ...]", arity: -3, flags: write | denyoom | fast, keys: oneKey, group: "set", since: "1.0.0",
		key: addMembers,
	},
	{
		name: "srem", syntax: "key member [member ...]", arity: -3, flags: write | fast, keys: oneKey, group: "set", since: "1.0.0",
		key: removeNames(node.Set),
	},
	{
		name: "sismember", syntax: "key member", arity: 3, flags: readonly | fast, keys: oneKey, group: "set", since: "1.0.0",
		key: hasMember,
	},
	{
		name: "smismember", syntax: "key member [member ...]", arity: -3, flags: readonly | fast, keys: oneKey, group: "set", since: "6.2.0",
		key: hasMembers,
	},
	{
		name: "smembers", syntax: "key", arity: 2, flags: readonly, keys: oneKey, group: "set", since: "1.0.0",
		key: always(look(node.Set, func(set *collection.Collection, w *reply) { w.members(set.All()) })),
	},
	{
		name: "scard", syntax: "key", arity: 2, flags: readonly | fast, keys: oneKey, group: "set", since: "1.0.0",
		key: always(look(node.Set, sayLen)),
	},
	{
		name: "spop", syntax: "key [count]", arity: -2, flags: write | fast, keys: oneKey, group: "set", since: "1.0.0",
		key: popMembers,
	},
	{
		name: "srandmember", syntax: "key [count]", arity: -2, flags: readonly, keys: oneKey, group: "set", since: "1.0.0",
		key:     randomMembers,
		differs: "an error if a negative count makes the reply larger than some 4 MiB",
	},
	{
		name: "sscan", syntax: "key cursor [MATCH pattern] [COUNT count]", arity: -3, flags: readonly, keys: oneKey, group: "set", since: "2.8.0",
		key:     scanItems(node.Set),
		differs: scanDiffers,
	},
	setsCommand("sinter", inAll),
	setsCommand("sunion", inAny),
	setsCommand("sdiff", inFirst),
	{
		name: "sintercard", syntax: "numkeys key [key ...] [LIMIT limit]", arity: -3, flags: readonly | movable, group: "set", since: "7.0.0",
		serve:   countCommon,
		differs: oneByOne,
	},
}

func addMembers(args [][]byte) (change, error) {
	return alter(node.Set, func(set *collection.Collection, w *reply) bool {
		before := set.Len()
		set.Put(args[1:])
		added := set.Len() - before
		w.integer(int64(added))
		return added > 0
	}), nil
}

func hasMember(args [][]byte) (change, error) {
	return look(node.Set, func(set *collection.Collection, w *reply) { w.boolean(set.Find(args[1])[0] != nil) }), nil
}

func hasMembers(args [][]byte) (change, error) {
	return look(node.Set, func(set *collection.Collection, w *reply) {
		w.array(len(args) - 1)
		for _, member := range set.Find(args[1:]...) {
			w.boolean(member != nil)
		}
	}), nil
}

// members is a set of strings.
func (w *reply) members(list items) {
	w.set(len(list))
	for _, m := range list {
		w.bulk(m)
	}
}
