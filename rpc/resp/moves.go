package resp

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

const (
	tagDiffers   = "the keys need one {tag}"
	apartDiffers = "keys without one {tag} change one after the other"
	oneByOne     = "the keys are done one by one"

	errSameKeys failure = "ERR source and destination objects are the same"
	errOtherDB  failure = "ERR COPY stays in its database"
)

// forSeveral are the commands that change several keys together.
var forSeveral = []command{
	{
		name: "lmove", syntax: "source destination LEFT|RIGHT LEFT|RIGHT", arity: 5, flags: write | denyoom, keys: twoKeys, group: "list", since: "6.2.0",
		several: orNull(moveBetween), differs: tagDiffers,
	},
	{
		name: "rpoplpush", syntax: "source destination", arity: 3, flags: write | denyoom, keys: twoKeys, group: "list", since: "1.2.0",
		several: orNull(moveRound), differs: tagDiffers,
	},
	{
		name: "blmove", syntax: "source destination LEFT|RIGHT LEFT|RIGHT timeout", arity: 6, flags: write | denyoom | blocks, keys: twoKeys,
		group: "list", since: "6.2.0",
		waits: waitToMove(moveBetween), several: orNull(withTimeout(moveBetween)), differs: tagDiffers,
	},
	{
		name: "brpoplpush", syntax: "source destination timeout", arity: 4, flags: write | denyoom | blocks, keys: twoKeys, group: "list", since: "2.2.0",
		waits: waitToMove(moveRound), several: orNull(withTimeout(moveRound)), differs: tagDiffers,
	},
	{
		name: "smove", syntax: "source destination member", arity: 4, flags: write | fast, keys: twoKeys, group: "set", since: "1.0.0",
		several: moveMember, differs: tagDiffers,
	},
	{
		name: "msetnx", syntax: "key value [key value ...]", arity: -3, flags: write | denyoom, keys: pairs, group: "string", since: "1.0.1",
		several: setNone, differs: tagDiffers,
	},
	{name: "rename", syntax: "key newkey", arity: 3, flags: write, keys: twoKeys, group: "generic", since: "1.0.0", several: rename(false), serve: renameApart, differs: apartDiffers},
	{name: "renamenx", syntax: "key newkey", arity: 3, flags: write | fast, keys: twoKeys, group: "generic", since: "1.0.0", several: rename(true), serve: renameApart, differs: apartDiffers},
	{
		name: "copy", syntax: "source destination [DB destination-db] [REPLACE]", arity: -3, flags: write | denyoom, keys: twoKeys, group: "generic", since: "6.2.0",
		several: copyKey, serve: copyApart, differs: apartDiffers + "; no `DB`",
	},
}

// twoKeys are a source and a destination.
var twoKeys = keys{1, 2, 1}

// moveBetween is LMOVE and, without its timeout, BLMOVE.
func moveBetween(args [][]byte) ([][]byte, several, error) {
	from, to, err := parseEnds(args[3:5])
	return args[1:3], move(from, to), err
}

// moveRound is RPOPLPUSH and BRPOPLPUSH.
func moveRound(args [][]byte) ([][]byte, several, error) {
	return args[1:3], move(tail, head), nil
}

// waitToMove returns the waits of a command that moves an element as soon as there is one.
func waitToMove(parse func([][]byte) ([][]byte, several, error)) func([][]byte) (*waiting, error) {
	return func(args [][]byte) (*waiting, error) {
		args = append([][]byte{nil}, args...)
		keys, do, err := parse(args)
		if err == nil && !oneTag(keys) {
			err = errCrossSlot
		}
		if err != nil {
			return nil, err
		}
		timeout, err := parseTimeout(args[len(args)-1])
		return &waiting{keys: keys[:1], to: keys[1], move: do, form: node.List, timeout: timeout}, err
	}
}

// withTimeout is a command whose last argument is a timeout.
func withTimeout(parse func([][]byte) ([][]byte, several, error)) func([][]byte) ([][]byte, several, error) {
	return func(args [][]byte) ([][]byte, several, error) {
		keys, do, err := parse(args)
		if err == nil {
			_, err = parseTimeout(args[len(args)-1])
		}
		return keys, do, err
	}
}

// orNull is a command that replies with null instead of waiting.
func orNull(parse func([][]byte) ([][]byte, several, error)) func([][]byte) ([][]byte, several, error) {
	return func(args [][]byte) ([][]byte, several, error) {
		keys, do, err := parse(args)
		return keys, func(v []*value, w *reply) {
			from := len(w.out)
			if do(v, w); len(w.out) == from {
				w.null()
			}
		}, err
	}
}

// move takes an element from an end of the first list and puts it at one of the second, which may be the same. Without
// any, it has no reply.
func move(from, to listEnd) several {
	return func(v []*value, w *reply) {
		var taken items
		give := alter(node.List, func(list *collection.Collection, w *reply) bool {
			putAt(list, to, taken)
			return w.popped(taken)
		})
		take := alter(node.List, func(list *collection.Collection, w *reply) bool {
			if list.Len() == 0 {
				return false
			}
			if v[1] != v[0] {
				if _, err := v[1].collection(node.List); err != nil {
					w.fail(err)
					return false
				}
			}
			taken = takeFrom(list, from, 1)
			if v[1] == v[0] {
				putAt(list, to, taken)
				w.popped(taken)
			}
			return true
		})
		if take(v[0], w); len(taken) > 0 && v[1] != v[0] {
			give(v[1], w)
		}
	}
}

// moveMember is SMOVE.
func moveMember(args [][]byte) ([][]byte, several, error) {
	member := args[3]
	return args[1:3], func(v []*value, w *reply) {
		from, err := v[0].collection(node.Set)
		to, err2 := v[1].collection(node.Set)
		if err := errors.Join(err, err2); err != nil {
			w.fail(errWrongType)
			return
		}
		found, there := from.Find(member)[0] != nil, to.Find(member)[0] != nil
		if found && v[0] != v[1] {
			from.Remove(member)
			to.Put(items{member})
		}
		w.boolean(found)
		if !v[0].heed(from) || !v[1].heed(to) || !found || v[0] == v[1] {
			return
		}
		v[0].keep(node.Set, from)
		if !there { // else the key stays as it is, also for those who watch it
			v[1].keep(node.Set, to)
		}
	}, nil
}

// setNone is MSETNX.
func setNone(args [][]byte) (keys [][]byte, do several, err error) {
	if len(args)%2 == 0 {
		return nil, nil, wrongNumber("msetnx")
	}
	for i := 1; i < len(args); i += 2 {
		keys = append(keys, args[i])
	}
	return keys, func(v []*value, w *reply) {
		none := !slices.ContainsFunc(v, func(v *value) bool { return v.found })
		for i := range v {
			if none {
				v[i].set(args[2+2*i])
			}
		}
		w.boolean(none)
	}, nil
}

// take gives the key what another one has, with its expiry.
func (v *value) take(from *value) {
	c, err := (*collection.Collection)(nil), error(nil)
	if from.form != node.Plain {
		c, err = from.collection(from.form)
	}
	if c != nil && err == nil {
		v.replace(from.form, c.All())
		from.heed(c)
	} else { // bytes, or a program's own idea of a collection
		v.set(from.bytes)
		v.form = from.form
	}
	v.flags, v.expiry, v.timed = from.flags, from.expiry, true
}

// rename is RENAME and, if there must be no such key, RENAMENX.
func rename(none bool) func([][]byte) ([][]byte, several, error) {
	return func(args [][]byte) ([][]byte, several, error) {
		return args[1:3], func(v []*value, w *reply) {
			switch {
			case !v[0].found:
				w.fail(errNoKey)
			case v[0].blocks:
				w.fail(errBlocks)
			case none && v[1].found:
				w.boolean(false)
			default:
				if v[0] != v[1] {
					v[1].take(v[0])
					v[0].remove()
				}
				if none {
					w.boolean(true)
				} else {
					w.ok()
				}
			}
		}, nil
	}
}

// copyKey is COPY.
func copyKey(args [][]byte) ([][]byte, several, error) {
	replace, err := copyOptions(args)
	return args[1:3], func(v []*value, w *reply) {
		switch {
		case v[0].found && v[0].blocks:
			w.fail(errBlocks)
		case !v[0].found, v[1].found && !replace:
			w.boolean(false)
		default:
			v[1].take(v[0])
			w.boolean(true)
		}
	}, err
}

func copyOptions(args [][]byte) (replace bool, err error) {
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
			return false, errSyntax
		}
	}
	return replace, nil
}

// renameApart renames a key if the other one has another tag. The new one is there before the old one is gone, and if
// the old one changes meanwhile, the new one gets that, too: so nothing is lost.
func renameApart(ctx context.Context, s *session, args [][]byte) {
	none := bytes.EqualFold(args[0], []byte("renamenx"))
	var made node.Version
	for {
		found, r, err := s.copyApart(ctx, args, func(put *node.Op) {
			if none {
				if put.If, put.Version = node.IfVersion, made; made.IsZero() {
					put.If = node.IfAbsent
				}
			}
		})
		switch {
		case err != nil && none && made.IsZero() && errors.Is(err, node.ErrCondition) && !errors.Is(err, node.ErrUnknown):
			s.boolean(false)
			return
		case err != nil:
			s.fail(failureOf(err))
			return
		case !found.Found:
			s.fail(errNoKey)
			return
		}
		made = r.Version
		_, err = s.door.keys.Do(ctx, node.Op{Kind: node.OpDelete, Key: append([]byte(s.prefix()), args[1]...), If: node.IfVersion, Version: found.Version})
		if errors.Is(err, node.ErrCondition) && !errors.Is(err, node.ErrUnknown) && ctx.Err() == nil {
			continue
		}
		switch {
		case err != nil:
			s.fail(failureOf(err))
		case none:
			s.boolean(true)
		default:
			s.ok()
		}
		return
	}
}

// copyApart copies a key to one with another tag.
func copyApart(ctx context.Context, s *session, args [][]byte) {
	replace, err := copyOptions(args)
	if err != nil {
		s.fail(err)
		return
	}
	found, _, err := s.copyApart(ctx, args, func(put *node.Op) {
		if !replace {
			put.If = node.IfAbsent
		}
	})
	if err != nil && (!errors.Is(err, node.ErrCondition) || errors.Is(err, node.ErrUnknown)) {
		s.fail(failureOf(err))
		return
	}
	s.boolean(found.Found && err == nil)
}

// copyApart reads the first key, and puts what it has under the second. how may say more about that.
func (s *session) copyApart(ctx context.Context, args [][]byte, how func(put *node.Op)) (found, r node.Result, err error) {
	for _, key := range args[1:3] {
		if err := s.checkKey(key); err != nil {
			return found, r, err
		}
	}
	from, key := append([]byte(s.prefix()), args[1]...), append([]byte(s.prefix()), args[2]...)
	err = s.door.readAll(ctx, []node.Op{{Kind: node.OpGet, Key: from}}, func(values []value) error {
		v, to := &values[0], value{old: new(node.Result), home: s.door.home(ctx, key)}
		switch found = *v.old; {
		case !v.found:
			return nil
		case v.blocks:
			return errBlocks
		}
		if to.take(v); v.err != nil {
			return v.err
		}
		put, err := to.op()
		if err == nil {
			put.Key = key
			how(put)
			r, err = s.door.keys.Do(ctx, *put)
		}
		if err != nil && !errors.Is(err, node.ErrUnknown) {
			s.door.giveUp(ctx, &to)
		}
		return err
	})
	return found, r, err
}
