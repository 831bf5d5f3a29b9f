package resp

import (
	"bytes"
	"context"
	"math"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// setsCommand is one that makes one set of several. Each key replies with its members, and the join reads these.
func setsCommand(name string, how join) command {
	return command{
		name: name, syntax: "key [key ...]", arity: -2, flags: readonly, keys: allKeys, group: "set", since: "1.0.0",
		differs: oneByOne,
		key:     always(look(node.Set, func(set *collection.Collection, w *reply) { w.bulks(set.All()) })), join: how,
	}
}

// combination makes one set of several, which come one by one.
type combination struct {
	how     join
	sets    int            // in all
	taken   int            // so far
	members map[string]int // as many as there are sets: it is in the result
}

// read takes the next set from a reply with its members, which is written as a command is. It reports false if that is
// too large.
func (c *combination) read(reply []byte) bool {
	p := parser{maxBulk: maxCommand}
	_, err := p.next(reply)
	c.take(p.args)
	return err == nil
}

// take adds the next set.
func (c *combination) take(set items) {
	if c.members == nil {
		c.members = make(map[string]int)
	}
	for _, m := range set {
		switch {
		case c.how == inAny, c.how == inFirst && c.taken == 0:
			c.members[string(m)] = c.sets
		case c.how == inFirst:
			delete(c.members, string(m))
		case c.members[string(m)] == c.taken: // all sets before had it
			c.members[string(m)]++
		}
	}
	c.taken++
}

// result returns the members of the set that came out.
func (c *combination) result() items {
	var set items
	for m, in := range c.members {
		if in == c.sets {
			set = append(set, []byte(m))
		}
	}
	return set
}

// countCommon is SINTERCARD.
func countCommon(ctx context.Context, s *session, args [][]byte) {
	keys, limit, err := parseCountCommon(args)
	ops := make([]node.Op, len(keys))
	for i, key := range keys {
		if err == nil {
			err = s.checkKey(key)
		}
		ops[i] = node.Op{Kind: node.OpGet, Key: append([]byte(s.prefix()), key...), Level: s.level}
	}
	if err != nil {
		s.fail(err)
		return
	}
	var common combination
	if err := s.door.readAll(ctx, ops, func(values []value) error {
		common = combination{how: inAll, sets: len(keys)}
		for i := range values {
			set, err := values[i].all(node.Set)
			if err != nil {
				return err
			}
			common.take(set)
		}
		return nil
	}); err != nil {
		s.fail(failureOf(err))
		return
	}
	s.integer(min(limit, int64(len(common.result()))))
}

func parseCountCommon(args [][]byte) (keys [][]byte, limit int64, err error) {
	n, ok := parseInt(args[1])
	rest := args[2:]
	switch {
	case !ok || n < 1:
		return nil, 0, failure("ERR numkeys should be greater than 0")
	case n > int64(len(rest)):
		return nil, 0, failure("ERR Number of keys can't be greater than number of args")
	}
	keys, rest = rest[:n], rest[n:]
	for ; len(rest) > 0; rest = rest[2:] {
		if len(rest) == 1 || !bytes.EqualFold(rest[0], []byte("limit")) {
			return nil, 0, errSyntax
		}
		if limit, ok = parseInt(rest[1]); !ok || limit < 0 {
			return nil, 0, failure("ERR LIMIT can't be negative")
		}
	}
	if limit == 0 {
		limit = math.MaxInt64
	}
	return keys, limit, nil
}
