package redis

import (
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/node"
)

var stringCommands = []Command{
	{
		Name: "get", Syntax: "key", Arity: 2, Flags: ReadOnly | Fast, Keys: oneKey, Group: "string", Since: "1.0.0",
		ParseKey: always(get),
	},
	{
		Name: "set", Arity: -3, Flags: Write | DenyOOM, Keys: oneKey, Group: "string", Since: "1.0.0",
		Differs:  longTTL,
		Syntax:   "key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET] [EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds | KEEPTTL]",
		ParseKey: set, ParseOp: quickSet,
	},
	{
		Name: "setnx", Syntax: "key value", Arity: 3, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "string", Since: "1.0.0",
		ParseKey: setNX, ParseOp: quickSetNX,
	},
	{
		Name: "setex", Syntax: "key seconds value", Arity: 4, Flags: Write | DenyOOM, Keys: oneKey, Group: "string", Since: "2.0.0",
		Differs:  longTTL,
		ParseKey: setFor("setex", inSeconds), ParseOp: quickSetFor("setex", inSeconds),
	},
	{
		Name: "psetex", Syntax: "key milliseconds value", Arity: 4, Flags: Write | DenyOOM, Keys: oneKey, Group: "string", Since: "2.6.0",
		Differs:  longTTL,
		ParseKey: setFor("psetex", inMillis), ParseOp: quickSetFor("psetex", inMillis),
	},
	{
		Name: "getset", Syntax: "key value", Arity: 3, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "string", Since: "1.0.0",
		ParseKey: getSet,
	},
	{
		Name: "getdel", Syntax: "key", Arity: 2, Flags: Write | Fast, Keys: oneKey, Group: "string", Since: "6.2.0",
		ParseKey: always(getDel),
	},
	{
		Name: "getex", Arity: -2, Flags: Write | Fast, Keys: oneKey, Group: "string", Since: "6.2.0",
		Differs:  longTTL,
		Syntax:   "key [EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds | PERSIST]",
		ParseKey: getEx,
	},
	{
		Name: "mget", Syntax: "key [key ...]", Arity: -2, Flags: ReadOnly | Fast, Keys: allKeys, Group: "string", Since: "1.0.0",
		Differs:  NotAtomicAcrossTags,
		ParseKey: always(getOrNull), merge: mergeArray,
	},
	{
		Name: "mset", Syntax: "key value [key value ...]", Arity: -3, Flags: Write | DenyOOM, Keys: pairs, Group: "string", Since: "1.0.1",
		Differs:  "not atomic: each key is written separately. If some writes fail, the error says how many",
		ParseKey: set, ParseOp: quickSet, merge: mergeOK,
	},
	{
		Name: "append", Syntax: "key value", Arity: 3, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "string", Since: "2.0.0",
		ParseKey: appendTo, ParseOp: quickAppend,
	},
	{
		Name: "strlen", Syntax: "key", Arity: 2, Flags: ReadOnly | Fast, Keys: oneKey, Group: "string", Since: "2.2.0",
		ParseKey: always(strLen),
	},
	{
		Name: "setrange", Syntax: "key offset value", Arity: 4, Flags: Write | DenyOOM, Keys: oneKey, Group: "string", Since: "2.2.0",
		ParseKey: setRange,
	},
	{
		Name: "incrbyfloat", Syntax: "key increment", Arity: 3, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "string", Since: "2.6.0",
		ParseKey: addFloat,
	},
	{
		Name: "getrange", Syntax: "key start end", Arity: 4, Flags: ReadOnly, Keys: oneKey, Group: "string", Since: "2.4.0",
		ParseKey: getRange,
	},
	{
		Name: "substr", Syntax: "key start end", Arity: 4, Flags: ReadOnly, Keys: oneKey, Group: "string", Since: "1.0.0",
		ParseKey: getRange,
	},
	{
		Name: "incr", Syntax: "key", Arity: 2, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "string", Since: "1.0.0",
		ParseKey: incrementBy(1), ParseOp: quickBy(1),
	},
	{
		Name: "decr", Syntax: "key", Arity: 2, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "string", Since: "1.0.0",
		ParseKey: incrementBy(-1), ParseOp: quickBy(-1),
	},
	{
		Name: "incrby", Syntax: "key increment", Arity: 3, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "string", Since: "1.0.0",
		ParseKey: incrementBy(1), ParseOp: quickBy(1),
	},
	{
		Name: "decrby", Syntax: "key decrement", Arity: 3, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "string", Since: "1.0.0",
		ParseKey: incrementBy(-1), ParseOp: quickBy(-1),
	},
}

// always returns the ParseKey of a command that has no arguments besides its key.
func always(c Change) func([][]byte) (Change, error) {
	return func([][]byte) (Change, error) { return c, nil }
}

// plain returns an error if the key holds anything but a string in a single record.
func (v *Value) plain() error {
	switch {
	case v.form != node.Plain:
		return ErrWrongType
	case v.chunked:
		return ErrChunked
	}
	return nil
}

func get(v *Value, w *Reply) {
	switch err := v.plain(); {
	case err != nil:
		w.Fail(err)
	case !v.found:
		w.Null()
	default:
		w.Bulk(v.bytes)
	}
}

func getOrNull(v *Value, w *Reply) {
	if v.form != node.Plain {
		w.Null()
		return
	}
	get(v, w)
}

func getSet(args [][]byte) (Change, error) {
	b := args[1]
	return func(v *Value, w *Reply) {
		if get(v, w); v.plain() == nil {
			v.setString(b, expiry{})
		}
	}, nil
}

func getDel(v *Value, w *Reply) {
	if get(v, w); v.plain() == nil {
		v.deleteKey()
	}
}

func getEx(args [][]byte) (Change, error) {
	o, err := parseOptions(args[1:], allowPersist|allowExpiry)
	if err != nil {
		return nil, err
	}
	return func(v *Value, w *Reply) {
		if !v.found || v.plain() != nil {
			get(v, w)
			return
		}
		e, err := o.expiry("getex") // Redis checks the time only if the key exists
		if err != nil {
			w.Fail(err)
			return
		}
		get(v, w)
		if o.expires() || o.persist && !v.expiry.never() {
			v.setExpiry(e)
		}
	}, nil
}

func appendTo(args [][]byte) (Change, error) {
	more := args[1]
	return func(v *Value, w *Reply) {
		if err := v.plain(); err != nil {
			w.Fail(err)
			return
		}
		if err := v.writeAt(len(v.bytes), more); err != nil {
			w.Fail(err)
			return
		}
		v.notify(feed.Append)
		w.Integer(int64(v.size))
	}, nil
}

func quickAppend(args [][]byte) (node.Op, Answer) {
	return node.Op{Kind: node.OpAppend, Value: args[1]}, answerLength
}

func answerLength(w *Reply, r *node.Result, refused bool) {
	if refused {
		w.Fail(ErrWrongType)
		return
	}
	w.Integer(r.Number)
}

func strLen(v *Value, w *Reply) {
	if v.form != node.Plain {
		w.Fail(ErrWrongType)
		return
	}
	w.Integer(int64(v.size))
}
