package resp

import (
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// forHashes are the commands on hashes.
var forHashes = []command{
	{
		name: "hset", syntax: "key field value [field value ...]", arity: -4, flags: write | denyoom | fast, keys: oneKey, group: "hash", since: "2.0.0",
		key: setFields("hset", func(w *reply, added int) { w.integer(int64(added)) }),
	},
	{
		name: "hmset", syntax: "key field value [field value ...]", arity: -4, flags: write | denyoom | fast, keys: oneKey, group: "hash", since: "2.0.0",
		key: setFields("hmset", func(w *reply, _ int) { w.ok() }),
	},
	{
		name: "hsetnx", syntax: "key field value", arity: 4, flags: write | denyoom | fast, keys: oneKey, group: "hash", since: "2.0.0",
		key: setNewField,
	},
	{
		name: "hget", syntax: "key field", arity: 3, flags: readonly | fast, keys: oneKey, group: "hash", since: "2.0.0",
		key: ofField(func(w *reply, value []byte, found bool) {
			if !found {
				w.null()
				return
			}
			w.bulk(value)
		}),
	},
	{
		name: "hmget", syntax: "key field [field ...]", arity: -3, flags: readonly | fast, keys: oneKey, group: "hash", since: "2.0.0",
		key: getFields,
	},
	{
		name: "hgetall", syntax: "key", arity: 2, flags: readonly, keys: oneKey, group: "hash", since: "2.0.0",
		key: always(look(node.Hash, func(hash *collection.Collection, w *reply) {
			all := hash.All()
			w.pairs(len(all) / 2)
			for _, item := range all {
				w.bulk(item)
			}
		})),
	},
	{
		name: "hdel", syntax: "key field [field ...]", arity: -3, flags: write | fast, keys: oneKey, group: "hash", since: "2.0.0",
		key: removeNames(node.Hash),
	},
	{
		name: "hexists", syntax: "key field", arity: 3, flags: readonly | fast, keys: oneKey, group: "hash", since: "2.0.0",
		key: ofField(func(w *reply, _ []byte, found bool) { w.boolean(found) }),
	},
	{
		name: "hlen", syntax: "key", arity: 2, flags: readonly | fast, keys: oneKey, group: "hash", since: "2.0.0",
		key: always(look(node.Hash, sayLen)),
	},
	{
		name: "hkeys", syntax: "key", arity: 2, flags: readonly, keys: oneKey, group: "hash", since: "2.0.0",
		key: always(look(node.Hash, func(hash *collection.Collection, w *reply) { w.bulks(column(hash.All(), 0, 2)) })),
	},
	{
		name: "hvals", syntax: "key", arity: 2, flags: readonly, keys: oneKey, group: "hash", since: "2.0.0",
		key: always(look(node.Hash, func(hash *collection.Collection, w *reply) { w.bulks(column(hash.All(), 1, 2)) })),
	},
	{
		name: "hstrlen", syntax: "key field", arity: 3, flags: readonly | fast, keys: oneKey, group: "hash", since: "3.2.0",
		key: ofField(func(w *reply, value []byte, _ bool) { w.integer(int64(len(value))) }),
	},
	{
		name: "hincrby", syntax: "key field increment", arity: 4, flags: write | denyoom | fast, keys: oneKey, group: "hash", since: "2.0.0",
		key: addToField,
	},
	{
		name: "hincrbyfloat", syntax: "key field increment", arity: 4, flags: write | denyoom | fast, keys: oneKey, group: "hash", since: "2.6.0",
		key: addFloatToField,
	},
	{
		name: "hrandfield", syntax: "key [count [WITHVALUES]]", arity: -2, flags: readonly, keys: oneKey, group: "hash", since: "6.2.0",
		key:     randomFields,
		differs: "an error if a negative count makes the reply larger than some 4 MiB",
	},
	{
		name: "hscan", syntax: "key cursor [MATCH pattern] [COUNT count] [NOVALUES]", arity: -3, flags: readonly, keys: oneKey, group: "hash", since: "2.8.0",
		key:     scanItems(node.Hash),
		differs: scanDiffers,
	},
}

// setFields returns the key of a command that sets fields; say replies.
func setFields(name string, say func(w *reply, added int)) func([][]byte) (change, error) {
	return func(args [][]byte) (change, error) {
		fields := args[1:]
		if len(fields)%2 != 0 {
			return nil, wrongNumber(name)
		}
		return alter(node.Hash, func(hash *collection.Collection, w *reply) bool {
			before := hash.Len()
			hash.Put(fields)
			say(w, hash.Len()-before)
			return true
		}), nil
	}
}

func sayLen(c *collection.Collection, w *reply) { w.integer(int64(c.Len())) }

func setNewField(args [][]byte) (change, error) {
	return alter(node.Hash, func(hash *collection.Collection, w *reply) bool {
		fresh := hash.Find(args[1])[0] == nil
		w.boolean(fresh)
		if fresh {
			hash.Put(args[1:])
		}
		return fresh
	}), nil
}

// ofField returns the key of a command that says something of one field.
func ofField(say func(w *reply, value []byte, found bool)) func([][]byte) (change, error) {
	return func(args [][]byte) (change, error) {
		return look(node.Hash, func(hash *collection.Collection, w *reply) {
			if field := hash.Find(args[1])[0]; field != nil {
				say(w, field[1], true)
				return
			}
			say(w, nil, false)
		}), nil
	}
}

func getFields(args [][]byte) (change, error) {
	return look(node.Hash, func(hash *collection.Collection, w *reply) {
		w.array(len(args) - 1)
		for _, field := range hash.Find(args[1:]...) {
			if field != nil {
				w.bulk(field[1])
			} else {
				w.null()
			}
		}
	}), nil
}

// removeNames returns the key of HDEL, SREM and ZREM.
func removeNames(form node.Form) func([][]byte) (change, error) {
	return func(args [][]byte) (change, error) {
		return alter(form, func(c *collection.Collection, w *reply) bool {
			removed := c.Remove(args[1:]...)
			w.integer(int64(removed))
			return removed > 0
		}), nil
	}
}
