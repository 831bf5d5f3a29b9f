package resp

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// forStores are the commands that put into one key what others have together.
var forStores = []command{
	storing("sinterstore", "destination key [key ...]", "set", "1.0.0"),
	storing("sunionstore", "destination key [key ...]", "set", "1.0.0"),
	storing("sdiffstore", "destination key [key ...]", "set", "1.0.0"),
	storing("zinterstore", "destination numkeys key [key ...]"+joinSyntax, "sorted-set", "2.0.0"),
	storing("zunionstore", "destination numkeys key [key ...]"+joinSyntax, "sorted-set", "2.0.0"),
	storing("zdiffstore", "destination numkeys key [key ...]", "sorted-set", "6.2.0"),
	storing("zrangestore", "destination source min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]", "sorted-set", "6.2.0"),
}

const joinSyntax = " [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX]"

func storing(name, syntax, group, since string) command {
	c := command{
		name: name, syntax: syntax, arity: -3, flags: write | denyoom, keys: keys{1, -1, 1}, group: group, since: since, several: storeTogether, serve: store,
		differs: apartDiffers,
	}
	switch {
	case name == "zrangestore":
		c.arity, c.keys = -5, twoKeys
	case group == "sorted-set":
		c.arity, c.flags, c.keys = -4, c.flags|movable, oneKey
	}
	return c
}

// storeTogether reads the destination and all sources.
func storeTogether(args [][]byte) ([][]byte, several, error) {
	sources, err := sourcesOf(args)
	keys := append([][]byte{args[1]}, sources...)
	return keys, func(values []*value, w *reply) {
		read := make(map[string]*value, len(values))
		for i, v := range values {
			old := *v
			read[string(keys[i])] = &old
		}
		count, err := values[0].store(args, func(key []byte) *value { return read[string(key)] })
		values[0].say(w, count, err)
	}, err
}

// say replies with a number, or with what is wrong with the command.
func (v *value) say(w *reply, n int, err error) {
	switch {
	case err == nil:
		w.integer(int64(n))
	case errors.As(err, new(failure)):
		w.fail(err)
	default:
		v.err = err
	}
}

// store reads all keys but the destination, and then changes that. So if it is one of the sources, nothing is lost that
// others write to it meanwhile.
func store(ctx context.Context, s *session, args [][]byte) {
	sources, err := sourcesOf(args)
	names := slices.DeleteFunc(slices.Clone(sources), func(key []byte) bool { return bytes.Equal(key, args[1]) })
	ops := make([]node.Op, len(names))
	for i, key := range append(names, args[1]) {
		if err == nil {
			err = s.checkKey(key)
		}
		if i < len(ops) {
			ops[i] = node.Op{Kind: node.OpGet, Key: append([]byte(s.prefix()), key...), Level: s.level}
		}
	}
	if err != nil {
		s.fail(err)
		return
	}
	err = s.door.readAll(ctx, ops, func(values []value) error {
		for i := range values {
			if err := values[i].load(); err != nil { // before the destination is read, which may have to be read again
				return err
			}
		}
		do := func(v *value, w *reply) {
			old := *v
			count, err := v.store(args, func(key []byte) *value {
				if i := slices.IndexFunc(names, func(name []byte) bool { return bytes.Equal(name, key) }); i >= 0 {
					return &values[i]
				}
				return &old
			})
			v.say(w, count, err)
		}
		j := joint{key: append([]byte(s.prefix()), args[1]...), steps: []*step{{do: do}}, reply: reply{v3: s.v3}}
		j.run(ctx, s.door, new(atomic.Int64))
		s.out = append(s.out, j.reply.out...)
		return j.err
	})
	if err != nil {
		s.fail(failureOf(err))
	}
}

// sourcesOf returns the keys that a command of forStores reads.
func sourcesOf(args [][]byte) ([][]byte, error) {
	switch name := strings.ToLower(string(args[0])); {
	case name[0] == 's':
		return args[2:], nil
	case name == "zrangestore":
		return args[2:3], nil
	default:
		sources, _, err := countedKeys(name, args[2:])
		return sources, err
	}
}

// store gives the key what a command of forStores finds in its sources, whatever it had, and returns how much that is.
func (v *value) store(args [][]byte, of func(key []byte) *value) (count int, err error) {
	sources, err := sourcesOf(args)
	if err != nil {
		return 0, err
	}
	sets := make([]value, len(sources))
	for i, key := range sources {
		sets[i] = *of(key)
	}
	var set sorted
	switch name := strings.ToLower(string(args[0])); name {
	case "sinterstore", "sunionstore", "sdiffstore":
		joined := combination{how: map[byte]join{'i': inAll, 'u': inAny, 'd': inFirst}[name[1]], sets: len(sets)}
		for i := range sets {
			members, err := sets[i].all(node.Set)
			if err != nil {
				return 0, err
			}
			joined.take(members)
		}
		members := joined.result()
		slices.SortFunc(members, bytes.Compare)
		v.replace(node.Set, members)
		return len(members), nil
	case "zrangestore":
		set, err = sets[0].within(args[2:])
	default:
		how := map[byte]sortedJoin{'i': interSorted, 'u': unionSorted, 'd': diffSorted}[name[1]]
		how.store = true
		set, _, err = how.of(sets, args[3+len(sources):])
	}
	if err != nil {
		return 0, err
	}
	slices.SortFunc(set, scored.compare)
	v.replace(node.SortedSet, set.items())
	return len(set), nil
}

// replace gives the key a collection of these elements, whatever it had. It does not expire.
func (v *value) replace(form node.Form, elements items) {
	v.remove()
	v.keep(form, collection.Of(form, v.key, elements, v.ring, v.Sizes))
}

// within returns the members that ZRANGE finds.
func (v *value) within(args [][]byte) (sorted, error) {
	if i := slices.IndexFunc(args[3:], func(word []byte) bool { return bytes.EqualFold(word, []byte("withscores")) }); i >= 0 {
		if err := (&query{by: anyOrder, count: -1}).parse(args[3 : 3+i]); err == error(errInteger) { // that came first
			return nil, err
		}
		return nil, errSyntax
	}
	do, err := rangeBy(anyOrder, false)(args)
	if err != nil {
		return nil, err
	}
	var w reply
	if do(v, &w); w.out[0] == '-' {
		return nil, failure(bytes.TrimSpace(w.out[1:]))
	}
	p := parser{maxBulk: maxCommand}
	if _, err = p.next(w.out); err != nil {
		return nil, failures[door.TooMuch]
	}
	c, err := v.collection(node.SortedSet)
	if err != nil {
		return nil, err
	}
	return scoredOf(slices.Concat(c.Find(p.args...)...)), nil
}
