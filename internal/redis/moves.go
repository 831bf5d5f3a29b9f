package redis

import (
	"bytes"
	"errors"
	"slices"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/node"
)

// Values for [Command.Differs] that the frontend shares with the engine.
const (
	NeedsOneTag         = "all keys must have the same hash tag"
	NotAtomicAcrossTags = "atomic only if all keys have the same hash tag"
)

const (
	oneByOne = "not atomic: each key is handled separately"

	errSameKeys Error = "ERR source and destination objects are the same"
	errOtherDB  Error = "ERR COPY does not support the DB option"
)

// moveCommands are the commands that change several keys atomically.
var moveCommands = []Command{
	{
		Name: "lmove", Syntax: "source destination LEFT|RIGHT LEFT|RIGHT", Arity: 5, Flags: Write | DenyOOM, Keys: twoKeys, Group: "list", Since: "6.2.0",
		ParseTxn: orNull(moveBetween), Differs: NeedsOneTag,
	},
	{
		Name: "rpoplpush", Syntax: "source destination", Arity: 3, Flags: Write | DenyOOM, Keys: twoKeys, Group: "list", Since: "1.2.0",
		ParseTxn: orNull(moveRound), Differs: NeedsOneTag,
	},
	{
		Name: "blmove", Syntax: "source destination LEFT|RIGHT LEFT|RIGHT timeout", Arity: 6, Flags: Write | DenyOOM | Blocks, Keys: twoKeys,
		Group: "list", Since: "6.2.0",
		ParseBlocking: waitToMove(moveBetween), ParseTxn: orNull(withTimeout(moveBetween)), Differs: NeedsOneTag,
	},
	{
		Name: "brpoplpush", Syntax: "source destination timeout", Arity: 4, Flags: Write | DenyOOM | Blocks, Keys: twoKeys, Group: "list", Since: "2.2.0",
		ParseBlocking: waitToMove(moveRound), ParseTxn: orNull(withTimeout(moveRound)), Differs: NeedsOneTag,
	},
	{
		Name: "smove", Syntax: "source destination member", Arity: 4, Flags: Write | Fast, Keys: twoKeys, Group: "set", Since: "1.0.0",
		ParseTxn: moveMember, Differs: NeedsOneTag,
	},
	{
		Name: "msetnx", Syntax: "key value [key value ...]", Arity: -3, Flags: Write | DenyOOM, Keys: pairs, Group: "string", Since: "1.0.1",
		ParseTxn: setNone, Differs: NeedsOneTag,
	},
	{Name: "rename", Syntax: "key newkey", Arity: 3, Flags: Write, Keys: twoKeys, Group: "generic", Since: "1.0.0", ParseTxn: rename(false), Differs: NotAtomicAcrossTags},
	{Name: "renamenx", Syntax: "key newkey", Arity: 3, Flags: Write | Fast, Keys: twoKeys, Group: "generic", Since: "1.0.0", ParseTxn: rename(true), Differs: NotAtomicAcrossTags},
	{
		Name: "copy", Syntax: "source destination [DB destination-db] [REPLACE]", Arity: -3, Flags: Write | DenyOOM, Keys: twoKeys, Group: "generic", Since: "6.2.0",
		ParseTxn: copyKey, Differs: NotAtomicAcrossTags + "; `DB` is not supported",
	},
}

// twoKeys are a source and a destination.
var twoKeys = KeySpec{1, 2, 1}

// moveBetween is LMOVE and, without its timeout, BLMOVE.
func moveBetween(args [][]byte) ([][]byte, Txn, error) {
	from, to, err := parseEnds(args[3:5])
	return args[1:3], move(from, to), err
}

// moveRound parses RPOPLPUSH and BRPOPLPUSH.
func moveRound(args [][]byte) ([][]byte, Txn, error) {
	return args[1:3], move(tail, head), nil
}

// waitToMove returns the ParseBlocking of BLMOVE or BRPOPLPUSH.
func waitToMove(parse func([][]byte) ([][]byte, Txn, error)) func([][]byte) (*Blocking, error) {
	return func(args [][]byte) (*Blocking, error) {
		args = append([][]byte{nil}, args...)
		keys, do, err := parse(args)
		if err != nil {
			return nil, err
		}
		timeout, err := parseTimeout(args[len(args)-1])
		return &Blocking{Keys: keys[:1], Destination: keys[1], Move: do, Form: node.List, Timeout: timeout}, err
	}
}

// withTimeout extends a parser to check a timeout in the last argument.
func withTimeout(parse func([][]byte) ([][]byte, Txn, error)) func([][]byte) ([][]byte, Txn, error) {
	return func(args [][]byte) ([][]byte, Txn, error) {
		keys, do, err := parse(args)
		if err == nil {
			_, err = parseTimeout(args[len(args)-1])
		}
		return keys, do, err
	}
}

// orNull extends a parser so that the command replies null if the source is empty.
func orNull(parse func([][]byte) ([][]byte, Txn, error)) func([][]byte) ([][]byte, Txn, error) {
	return func(args [][]byte) ([][]byte, Txn, error) {
		keys, do, err := parse(args)
		return keys, func(v []*Value, w *Reply) {
			from := len(w.Out)
			if do(v, w); len(w.Out) == from {
				w.Null()
			}
		}, err
	}
}

// move pops an element from the first list and pushes it onto the second, which may be the same. It writes no reply if
// the first list is empty.
func move(from, to listEnd) Txn {
	return func(v []*Value, w *Reply) {
		source, err := v[0].collection(node.List)
		if err == nil && source.Len() == 0 {
			return
		}
		destination := source
		if err == nil && v[1] != v[0] {
			destination, err = v[1].collection(node.List)
		}
		if err != nil {
			w.Fail(err)
			return
		}
		taken := takeFrom(source, from, 1)
		if len(taken) == 0 { // a page could not be read, which Value.Err reports
			return
		}
		destination.Receive(source, func() { putAt(destination, to, taken) })
		w.popped(taken)
		v[0].commit(node.List, source)
		v[1].commit(node.List, destination)
		v[1].notify(to.pushEvent()) // in the order of Redis
		v[0].notify(from.popEvent())
	}
}

// moveMember parses SMOVE.
func moveMember(args [][]byte) ([][]byte, Txn, error) {
	member := args[3]
	return args[1:3], func(v []*Value, w *Reply) {
		if !v[0].found { // as in Redis, whatever the type of the destination
			w.Bool(false)
			return
		}
		from, err := v[0].collection(node.Set)
		to, err2 := v[1].collection(node.Set)
		if err := errors.Join(err, err2); err != nil {
			w.Fail(ErrWrongType)
			return
		}
		found, there := from.Find(member)[0] != nil, to.Find(member)[0] != nil
		if found && v[0] != v[1] {
			from.Remove(member)
			to.Receive(from, func() { to.Put(items{member}) })
		}
		w.Bool(found)
		if !found || v[0] == v[1] {
			return
		}
		v[0].commit(node.Set, from)
		v[0].notify(feed.SRem)
		if !there { // otherwise the key is unchanged, which matters to WATCH
			v[1].commit(node.Set, to)
			v[1].notify(feed.SAdd)
		}
	}, nil
}

// setNone parses MSETNX.
func setNone(args [][]byte) (keys [][]byte, do Txn, err error) {
	if len(args)%2 == 0 {
		return nil, nil, WrongArity("msetnx")
	}
	for i := 1; i < len(args); i += 2 {
		keys = append(keys, args[i])
	}
	return keys, func(v []*Value, w *Reply) {
		none := !slices.ContainsFunc(v, func(v *Value) bool { return v.found })
		for i := range v {
			if none {
				v[i].setString(args[2+2*i], expiry{})
			}
		}
		w.Bool(none)
	}, nil
}

// rename returns the ParseTxn of RENAME or, if none is set, of RENAMENX.
func rename(none bool) func([][]byte) ([][]byte, Txn, error) {
	return func(args [][]byte) ([][]byte, Txn, error) {
		return args[1:3], func(v []*Value, w *Reply) {
			switch {
			case !v[0].found:
				w.Fail(ErrNoKey)
			case v[0].chunked:
				w.Fail(ErrChunked)
			case none && v[1].found:
				w.Bool(false)
			default:
				if v[0] != v[1] {
					v[1].moveFrom(v[0])
					v[0].notify(feed.RenameFrom)
					v[1].notify(feed.RenameTo)
				}
				if none {
					w.Bool(true)
				} else {
					w.OK()
				}
			}
		}, nil
	}
}

// copyKey parses COPY.
func copyKey(args [][]byte) ([][]byte, Txn, error) {
	replace, err := ParseCopy(args)
	return args[1:3], func(v []*Value, w *Reply) {
		switch {
		case v[0].found && v[0].chunked:
			w.Fail(ErrChunked)
		case !v[0].found, v[1].found && !replace:
			w.Bool(false)
		default:
			v[1].CopyFrom(v[0])
			v[1].notify(feed.CopyTo)
			w.Bool(true)
		}
	}, err
}

// ParseCopy checks the arguments of COPY, and reports whether they include REPLACE.
func ParseCopy(args [][]byte) (replace bool, err error) {
	if bytes.Equal(args[1], args[2]) {
		return false, errSameKeys
	}
	for rest := args[3:]; len(rest) > 0; rest = rest[1:] {
		switch {
		case bytes.EqualFold(rest[0], []byte("replace")):
			replace = true
		case bytes.EqualFold(rest[0], []byte("db")) && len(rest) > 1:
			return false, errOtherDB
		default:
			return false, ErrSyntax
		}
	}
	return replace, nil
}
