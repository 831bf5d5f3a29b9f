package redis

import (
	"bytes"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// sortedSetCommands are the commands on sorted sets.
var sortedSetCommands = []Command{
	{
		Name: "zadd", Arity: -4, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "sorted-set", Since: "1.2.0",
		Syntax:   "key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]",
		ParseKey: addScored,
	},
	{
		Name: "zincrby", Syntax: "key increment member", Arity: 4, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "sorted-set", Since: "1.2.0",
		ParseKey: increaseScore,
	},
	{
		Name: "zrem", Syntax: "key member [member ...]", Arity: -3, Flags: Write | Fast, Keys: oneKey, Group: "sorted-set", Since: "1.2.0",
		ParseKey: removeNames(node.SortedSet, feed.ZRem),
	},
	{
		Name: "zscore", Syntax: "key member", Arity: 3, Flags: ReadOnly | Fast, Keys: oneKey, Group: "sorted-set", Since: "1.2.0",
		ParseKey: scoreOf,
	},
	{
		Name: "zmscore", Syntax: "key member [member ...]", Arity: -3, Flags: ReadOnly | Fast, Keys: oneKey, Group: "sorted-set", Since: "6.2.0",
		ParseKey: scoresOf,
	},
	{
		Name: "zcard", Syntax: "key", Arity: 2, Flags: ReadOnly | Fast, Keys: oneKey, Group: "sorted-set", Since: "1.2.0",
		ParseKey: always(readCollection(node.SortedSet, replyLen)),
	},
	{
		Name: "zrank", Syntax: "key member [WITHSCORE]", Arity: -3, Flags: ReadOnly | Fast, Keys: oneKey, Group: "sorted-set", Since: "2.0.0",
		ParseKey: rankOf("zrank", false),
	},
	{
		Name: "zrevrank", Syntax: "key member [WITHSCORE]", Arity: -3, Flags: ReadOnly | Fast, Keys: oneKey, Group: "sorted-set", Since: "2.0.0",
		ParseKey: rankOf("zrevrank", true),
	},
	{
		Name: "zrange", Arity: -4, Flags: ReadOnly, Keys: oneKey, Group: "sorted-set", Since: "1.2.0",
		Syntax:   "key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]",
		ParseKey: rangeBy(anyOrder, false),
	},
	{
		Name: "zrevrange", Syntax: "key start stop [WITHSCORES]", Arity: -4, Flags: ReadOnly, Keys: oneKey, Group: "sorted-set", Since: "1.2.0",
		ParseKey: rangeBy(byRank, true),
	},
	{
		Name: "zrangebyscore", Arity: -4, Flags: ReadOnly, Keys: oneKey, Group: "sorted-set", Since: "1.0.5",
		Syntax:   "key min max [WITHSCORES] [LIMIT offset count]",
		ParseKey: rangeBy(byScore, false),
	},
	{
		Name: "zrevrangebyscore", Arity: -4, Flags: ReadOnly, Keys: oneKey, Group: "sorted-set", Since: "2.2.0",
		Syntax:   "key max min [WITHSCORES] [LIMIT offset count]",
		ParseKey: rangeBy(byScore, true),
	},
	{
		Name: "zrangebylex", Syntax: "key min max [LIMIT offset count]", Arity: -4, Flags: ReadOnly, Keys: oneKey, Group: "sorted-set", Since: "2.8.9",
		ParseKey: rangeBy(byName, false),
	},
	{
		Name: "zrevrangebylex", Syntax: "key max min [LIMIT offset count]", Arity: -4, Flags: ReadOnly, Keys: oneKey, Group: "sorted-set", Since: "2.8.9",
		ParseKey: rangeBy(byName, true),
	},
	{
		Name: "zcount", Syntax: "key min max", Arity: 4, Flags: ReadOnly | Fast, Keys: oneKey, Group: "sorted-set", Since: "2.0.0",
		ParseKey: countBy(byScore),
	},
	{
		Name: "zlexcount", Syntax: "key min max", Arity: 4, Flags: ReadOnly | Fast, Keys: oneKey, Group: "sorted-set", Since: "2.8.9",
		ParseKey: countBy(byName),
	},
	{
		Name: "zremrangebyrank", Syntax: "key start stop", Arity: 4, Flags: Write, Keys: oneKey, Group: "sorted-set", Since: "2.0.0",
		ParseKey: removeBy(byRank, feed.ZRemRangeByRank),
	},
	{
		Name: "zremrangebyscore", Syntax: "key min max", Arity: 4, Flags: Write, Keys: oneKey, Group: "sorted-set", Since: "1.2.0",
		ParseKey: removeBy(byScore, feed.ZRemRangeByScore),
	},
	{
		Name: "zremrangebylex", Syntax: "key min max", Arity: 4, Flags: Write, Keys: oneKey, Group: "sorted-set", Since: "2.8.9",
		ParseKey: removeBy(byName, feed.ZRemRangeByLex),
	},
	{
		Name: "zpopmin", Syntax: "key [count]", Arity: -2, Flags: Write | Fast, Keys: oneKey, Group: "sorted-set", Since: "5.0.0",
		ParseKey: popScored(false),
	},
	{
		Name: "zpopmax", Syntax: "key [count]", Arity: -2, Flags: Write | Fast, Keys: oneKey, Group: "sorted-set", Since: "5.0.0",
		ParseKey: popScored(true),
	},
	{
		Name: "bzpopmin", Syntax: "key [key ...] timeout", Arity: -3, Flags: Write | Fast | Blocks, Keys: KeySpec{1, -2, 1}, Group: "sorted-set", Since: "5.0.0",
		ParseBlocking: popRankedWaiting(false), ParseKey: withoutBlocking(popRankedWaiting(false), (*Reply).NullArray), Differs: popDiffers,
	},
	{
		Name: "bzpopmax", Syntax: "key [key ...] timeout", Arity: -3, Flags: Write | Fast | Blocks, Keys: KeySpec{1, -2, 1}, Group: "sorted-set", Since: "5.0.0",
		ParseBlocking: popRankedWaiting(true), ParseKey: withoutBlocking(popRankedWaiting(true), (*Reply).NullArray), Differs: popDiffers,
	},
	popping("zmpop", "sorted-set", [2]string{"MIN", "MAX"}, popRanked),
	popping("bzmpop", "sorted-set", [2]string{"MIN", "MAX"}, popRanked),
	{
		Name: "zrandmember", Syntax: "key [count [WITHSCORES]]", Arity: -2, Flags: ReadOnly, Keys: oneKey, Group: "sorted-set", Since: "6.2.0",
		ParseKey: randomScored, Differs: "fails if a negative count would make the reply larger than about 4 MiB",
	},
	{
		Name: "zscan", Syntax: "key cursor [MATCH pattern] [COUNT count]", Arity: -3, Flags: ReadOnly, Keys: oneKey, Group: "sorted-set", Since: "2.8.0",
		Differs:  scanDiffers,
		ParseKey: scanItems(node.SortedSet),
	},
	{
		Name: "zunion", Arity: -3, Flags: ReadOnly | MovableKeys, Group: "sorted-set", Since: "6.2.0",
		Syntax:     "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX] [WITHSCORES]",
		Differs:    NotAtomicAcrossTags,
		ParseQuery: unionSorted.parseQuery,
	},
	{
		Name: "zinter", Arity: -3, Flags: ReadOnly | MovableKeys, Group: "sorted-set", Since: "6.2.0",
		Syntax:     "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX] [WITHSCORES]",
		Differs:    NotAtomicAcrossTags,
		ParseQuery: interSorted.parseQuery,
	},
	{
		Name: "zdiff", Syntax: "numkeys key [key ...] [WITHSCORES]", Arity: -3, Flags: ReadOnly | MovableKeys, Group: "sorted-set", Since: "6.2.0",
		Differs:    NotAtomicAcrossTags,
		ParseQuery: diffSorted.parseQuery,
	},
	{
		Name: "zintercard", Syntax: "numkeys key [key ...] [LIMIT limit]", Arity: -3, Flags: ReadOnly | MovableKeys, Group: "sorted-set", Since: "7.0.0",
		Differs:    NotAtomicAcrossTags,
		ParseQuery: interCount.parseQuery,
	},
}

func scoreOf(args [][]byte) (Change, error) {
	return readCollection(node.SortedSet, func(set *collection.Collection, w *Reply) { w.scoresOf(set, args[1:]) }), nil
}

func scoresOf(args [][]byte) (Change, error) {
	return readCollection(node.SortedSet, func(set *collection.Collection, w *Reply) {
		w.Array(len(args) - 1)
		w.scoresOf(set, args[1:])
	}), nil
}

func (w *Reply) scoresOf(set *collection.Collection, names [][]byte) {
	for _, m := range set.Find(names...) {
		if m == nil {
			w.Null()
		} else {
			w.score(scoredOf(m)[0].score)
		}
	}
}

// rankOf returns the ParseKey of ZRANK or ZREVRANK.
func rankOf(name string, reverse bool) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		score := len(args) > 2
		switch {
		case len(args) > 3:
			return nil, WrongArity(name)
		case score && !bytes.EqualFold(args[2], []byte("withscore")):
			return nil, ErrSyntax
		}
		return readCollection(node.SortedSet, func(set *collection.Collection, w *Reply) {
			found := set.Find(args[1])[0]
			switch {
			case found == nil && score:
				w.NullArray()
				return
			case found == nil:
				w.Null()
				return
			}
			m := scoredOf(found)[0]
			rank := set.Rank(m.score, m.member)
			if reverse {
				rank = set.Len() - 1 - rank
			}
			if score {
				w.Array(2)
			}
			if w.Integer(int64(rank)); score {
				w.score(m.score)
			}
		}), nil
	}
}
