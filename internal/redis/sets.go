package redis

import (
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// setCommands are the commands on sets.
var setCommands = []Command{
	{
		Name: "sadd", Syntax: "key member [member ...]", Arity: -3, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "set", Since: "1.0.0",
		ParseKey: addMembers,
	},
	{
		Name: "srem", Syntax: "key member [member ...]", Arity: -3, Flags: Write | Fast, Keys: oneKey, Group: "set", Since: "1.0.0",
		ParseKey: removeNames(node.Set, feed.SRem),
	},
	{
		Name: "sismember", Syntax: "key member", Arity: 3, Flags: ReadOnly | Fast, Keys: oneKey, Group: "set", Since: "1.0.0",
		ParseKey: hasMember,
	},
	{
		Name: "smismember", Syntax: "key member [member ...]", Arity: -3, Flags: ReadOnly | Fast, Keys: oneKey, Group: "set", Since: "6.2.0",
		ParseKey: hasMembers,
	},
	{
		Name: "smembers", Syntax: "key", Arity: 2, Flags: ReadOnly, Keys: oneKey, Group: "set", Since: "1.0.0",
		ParseKey: always(readCollection(node.Set, func(set *collection.Collection, w *Reply) { w.members(set.All()) })),
	},
	{
		Name: "scard", Syntax: "key", Arity: 2, Flags: ReadOnly | Fast, Keys: oneKey, Group: "set", Since: "1.0.0",
		ParseKey: always(readCollection(node.Set, replyLen)),
	},
	{
		Name: "spop", Syntax: "key [count]", Arity: -2, Flags: Write | Fast, Keys: oneKey, Group: "set", Since: "1.0.0",
		ParseKey: popMembers,
	},
	{
		Name: "srandmember", Syntax: "key [count]", Arity: -2, Flags: ReadOnly, Keys: oneKey, Group: "set", Since: "1.0.0",
		ParseKey: randomMembers,
		Differs:  "fails if a negative count would make the reply larger than about 4 MiB",
	},
	{
		Name: "sscan", Syntax: "key cursor [MATCH pattern] [COUNT count]", Arity: -3, Flags: ReadOnly, Keys: oneKey, Group: "set", Since: "2.8.0",
		ParseKey: scanItems(node.Set),
		Differs:  scanDiffers,
	},
	setsCommand("sinter", intersection),
	setsCommand("sunion", union),
	setsCommand("sdiff", difference),
	{
		Name: "sintercard", Syntax: "numkeys key [key ...] [LIMIT limit]", Arity: -3, Flags: ReadOnly | MovableKeys, Group: "set", Since: "7.0.0",
		ParseQuery: countCommon,
		Differs:    NotAtomicAcrossTags,
	},
}

func addMembers(args [][]byte) (Change, error) {
	return editCollection(node.Set, feed.SAdd, func(set *collection.Collection, w *Reply) bool {
		before := set.Len()
		set.Put(args[1:])
		added := set.Len() - before
		w.Integer(int64(added))
		return added > 0
	}), nil
}

func hasMember(args [][]byte) (Change, error) {
	return readCollection(node.Set, func(set *collection.Collection, w *Reply) { w.Bool(set.Find(args[1])[0] != nil) }), nil
}

func hasMembers(args [][]byte) (Change, error) {
	return readCollection(node.Set, func(set *collection.Collection, w *Reply) {
		w.Array(len(args) - 1)
		for _, member := range set.Find(args[1:]...) {
			w.Bool(member != nil)
		}
	}), nil
}

// members writes a set of bulk strings.
func (w *Reply) members(list items) {
	w.Set(len(list))
	w.reserveBulks(list)
	for _, m := range list {
		w.Bulk(m)
	}
}
