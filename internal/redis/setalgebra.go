package redis

import (
	"bytes"
	"math"
	"slices"

	"github.com/chordkv/chord/node"
)

// setsCommand returns SINTER, SUNION or SDIFF. Each key replies with its members, and the [Merger] combines those
// replies.
func setsCommand(name string, how mergeKind) Command {
	return Command{
		Name: name, Syntax: "key [key ...]", Arity: -2, Flags: ReadOnly, Keys: allKeys, Group: "set", Since: "1.0.0",
		Differs:  NotAtomicAcrossTags,
		ParseKey: always(listMembers), merge: how,
	}
}

// listMembers replies with the members of a set, for a [Merger].
func listMembers(v *Value, w *Reply) {
	members, err := v.allItems(node.Set)
	if err != nil {
		w.Fail(err)
		return
	}
	w.Bulks(members)
}

// setOperation computes the intersection, union or difference of sets that are added one at a time.
type setOperation struct {
	how     mergeKind
	sets    int            // in all
	taken   int            // so far
	members map[string]int // a member is in the result if its count equals sets
}

// take adds the next set.
func (c *setOperation) take(set items) {
	if c.members == nil {
		c.members = make(map[string]int)
	}
	for _, m := range set {
		switch {
		case c.how == union, c.how == difference && c.taken == 0:
			c.members[string(m)] = c.sets
		case c.how == difference:
			delete(c.members, string(m))
		case c.members[string(m)] == c.taken: // all sets before had it
			c.members[string(m)]++
		}
	}
	c.taken++
}

// result returns the members of the result in sorted order, which makes replies reproducible.
func (c *setOperation) result() items {
	var set items
	for m, in := range c.members {
		if in == c.sets {
			set = append(set, []byte(m))
		}
	}
	slices.SortFunc(set, bytes.Compare)
	return set
}

// countCommon parses SINTERCARD.
func countCommon(args [][]byte) ([][]byte, Query, error) {
	keys, limit, err := parseCountCommon(args)
	return keys, func(values []*Value, w *Reply) error {
		common := setOperation{how: intersection, sets: len(values)}
		for _, v := range values {
			set, err := v.allItems(node.Set)
			if err != nil {
				return err
			}
			common.take(set)
		}
		w.Integer(min(limit, int64(len(common.result()))))
		return nil
	}, err
}

func parseCountCommon(args [][]byte) (keys [][]byte, limit int64, err error) {
	n, ok := ParseInt(args[1])
	rest := args[2:]
	switch {
	case !ok || n < 1:
		return nil, 0, Error("ERR numkeys should be greater than 0")
	case n > int64(len(rest)):
		return nil, 0, Error("ERR Number of keys can't be greater than number of args")
	}
	keys, rest = rest[:n], rest[n:]
	for ; len(rest) > 0; rest = rest[2:] {
		if len(rest) == 1 || !bytes.EqualFold(rest[0], []byte("limit")) {
			return nil, 0, ErrSyntax
		}
		if limit, ok = ParseInt(rest[1]); !ok || limit < 0 {
			return nil, 0, Error("ERR LIMIT can't be negative")
		}
	}
	if limit == 0 {
		limit = math.MaxInt64
	}
	return keys, limit, nil
}
