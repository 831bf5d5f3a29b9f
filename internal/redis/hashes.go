package redis

import (
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// hashCommands are the commands on hashes.
var hashCommands = []Command{
	{
		Name: "hset", Syntax: "key field value [field value ...]", Arity: -4, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "hash", Since: "2.0.0",
		ParseKey: setFields("hset", func(w *Reply, added int) { w.Integer(int64(added)) }),
	},
	{
		Name: "hmset", Syntax: "key field value [field value ...]", Arity: -4, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "hash", Since: "2.0.0",
		ParseKey: setFields("hmset", func(w *Reply, _ int) { w.OK() }),
	},
	{
		Name: "hsetnx", Syntax: "key field value", Arity: 4, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "hash", Since: "2.0.0",
		ParseKey: setNewField,
	},
	{
		Name: "hsetex", Syntax: "key [FNX | FXX] [KEEPTTL] FIELDS numfields field value [field value ...]", Arity: -6,
		Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "hash", Since: "8.0.0",
		ParseKey: setFieldsIf,
		Differs:  "refuses `EX`, `PX`, `EXAT` and `PXAT`, because hash-field TTLs are not supported",
	},
	{
		Name: "hget", Syntax: "key field", Arity: 3, Flags: ReadOnly | Fast, Keys: oneKey, Group: "hash", Since: "2.0.0",
		ParseKey: ofField(func(w *Reply, value []byte, found bool) {
			if !found {
				w.Null()
				return
			}
			w.Bulk(value)
		}),
	},
	{
		Name: "hmget", Syntax: "key field [field ...]", Arity: -3, Flags: ReadOnly | Fast, Keys: oneKey, Group: "hash", Since: "2.0.0",
		ParseKey: getFields,
	},
	{
		Name: "hgetall", Syntax: "key", Arity: 2, Flags: ReadOnly, Keys: oneKey, Group: "hash", Since: "2.0.0",
		ParseKey: always(readCollection(node.Hash, func(hash *collection.Collection, w *Reply) {
			all := hash.All()
			w.Map(len(all) / 2)
			for _, item := range all {
				w.Bulk(item)
			}
		})),
	},
	{
		Name: "hdel", Syntax: "key field [field ...]", Arity: -3, Flags: Write | Fast, Keys: oneKey, Group: "hash", Since: "2.0.0",
		ParseKey: removeNames(node.Hash, feed.HDel),
	},
	{
		Name: "hexists", Syntax: "key field", Arity: 3, Flags: ReadOnly | Fast, Keys: oneKey, Group: "hash", Since: "2.0.0",
		ParseKey: ofField(func(w *Reply, _ []byte, found bool) { w.Bool(found) }),
	},
	{
		Name: "hlen", Syntax: "key", Arity: 2, Flags: ReadOnly | Fast, Keys: oneKey, Group: "hash", Since: "2.0.0",
		ParseKey: always(readCollection(node.Hash, replyLen)),
	},
	{
		Name: "hkeys", Syntax: "key", Arity: 2, Flags: ReadOnly, Keys: oneKey, Group: "hash", Since: "2.0.0",
		ParseKey: always(readCollection(node.Hash, func(hash *collection.Collection, w *Reply) { w.Bulks(column(hash.All(), 0, 2)) })),
	},
	{
		Name: "hvals", Syntax: "key", Arity: 2, Flags: ReadOnly, Keys: oneKey, Group: "hash", Since: "2.0.0",
		ParseKey: always(readCollection(node.Hash, func(hash *collection.Collection, w *Reply) { w.Bulks(column(hash.All(), 1, 2)) })),
	},
	{
		Name: "hstrlen", Syntax: "key field", Arity: 3, Flags: ReadOnly | Fast, Keys: oneKey, Group: "hash", Since: "3.2.0",
		ParseKey: ofField(func(w *Reply, value []byte, _ bool) { w.Integer(int64(len(value))) }),
	},
	{
		Name: "hincrby", Syntax: "key field increment", Arity: 4, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "hash", Since: "2.0.0",
		ParseKey: addToField,
	},
	{
		Name: "hincrbyfloat", Syntax: "key field increment", Arity: 4, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "hash", Since: "2.6.0",
		ParseKey: addFloatToField,
	},
	{
		Name: "hrandfield", Syntax: "key [count [WITHVALUES]]", Arity: -2, Flags: ReadOnly, Keys: oneKey, Group: "hash", Since: "6.2.0",
		ParseKey: randomFields,
		Differs:  "fails if a negative count would make the reply larger than about 4 MiB",
	},
	{
		Name: "hscan", Syntax: "key cursor [MATCH pattern] [COUNT count] [NOVALUES]", Arity: -3, Flags: ReadOnly, Keys: oneKey, Group: "hash", Since: "2.8.0",
		ParseKey: scanItems(node.Hash),
		Differs:  scanDiffers,
	},
}

// setFields returns the ParseKey of HSET or HMSET. say writes the reply.
func setFields(name string, say func(w *Reply, added int)) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		fields := args[1:]
		if len(fields)%2 != 0 {
			return nil, WrongArity(name)
		}
		return func(v *Value, w *Reply) {
			v.editCollection(node.Hash, feed.HSet, w, func(hash *collection.Collection, w *Reply) bool {
				before := hash.Len()
				hash.Put(fields)
				say(w, hash.Len()-before)
				return true
			})
		}, nil
	}
}

func replyLen(c *collection.Collection, w *Reply) { w.Integer(int64(c.Len())) }

func setNewField(args [][]byte) (Change, error) {
	return editCollection(node.Hash, feed.HSet, func(hash *collection.Collection, w *Reply) bool {
		fresh := hash.Find(args[1])[0] == nil
		w.Bool(fresh)
		if fresh {
			hash.Put(args[1:])
		}
		return fresh
	}), nil
}

// ofField returns the ParseKey of a command that reports on one field.
func ofField(say func(w *Reply, value []byte, found bool)) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		return readCollection(node.Hash, func(hash *collection.Collection, w *Reply) {
			if field := hash.Find(args[1])[0]; field != nil {
				say(w, field[1], true)
				return
			}
			say(w, nil, false)
		}), nil
	}
}

func getFields(args [][]byte) (Change, error) {
	return readCollection(node.Hash, func(hash *collection.Collection, w *Reply) {
		fields, size := hash.Find(args[1:]...), 0
		for _, field := range fields {
			if field != nil {
				size += len(field[1])
			}
		}
		if size > MaxReply { // refuse before the buffer has grown that large
			w.Fail(ErrReplyTooLarge)
			return
		}
		w.Array(len(fields))
		for _, field := range fields {
			if field != nil {
				w.Bulk(field[1])
			} else {
				w.Null()
			}
		}
	}), nil
}

// removeNames returns the ParseKey of HDEL, SREM or ZREM.
func removeNames(form node.Form, event feed.Event) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		return editCollection(form, event, func(c *collection.Collection, w *Reply) bool {
			removed := c.Remove(args[1:]...)
			w.Integer(int64(removed))
			return removed > 0
		}), nil
	}
}
