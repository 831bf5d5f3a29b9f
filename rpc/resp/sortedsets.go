package resp

import (
	"bytes"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// forSortedSets are the commands on sorted sets.
var forSortedSets = []command{
	{
		name: "zadd", arity: -4, flags: write | denyoom | fast, keys: oneKey, group: "sorted-set", since: "1.2.0",
		syntax: "key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]",
		key:    addScored,
	},
	{
		name: "zincrby", syntax: "key increment member", arity: 4, flags: write | denyoom | fast, keys: oneKey, group: "sorted-set", since: "1.2.0",
		key: increaseScore,
	},
	{
		name: "zrem", syntax: "key member [member ...]", arity: -3, flags: write | fast, keys: oneKey, group: "sorted-set", since: "1.2.0",
		key: removeNames(node.SortedSet),
	},
	{
		name: "zscore", syntax: "key member", arity: 3, flags: readonly | fast, keys: oneKey, group: "sorted-set", since: "1.2.0",
		key: scoreOf,
	},
	{
		name: "zmscore", syntax: "key member [member ...]", arity: -3, flags: readonly | fast, keys: oneKey, group: "sorted-set", since: "6.2.0",
		key: scoresOf,
	},
	{
		name: "zcard", syntax: "key", arity: 2, flags: readonly | fast, keys: oneKey, group: "sorted-set", since: "1.2.0",
		key: always(look(node.SortedSet, sayLen)),
	},
	{
		name: "zrank", syntax: "key member [WITHSCORE]", arity: -3, flags: readonly | fast, keys: oneKey, group: "sorted-set", since: "2.0.0",
		key: rankOf("zrank", false),
	},
	{
		name: "zrevrank", syntax: "key member [WITHSCORE]", arity: -3, flags: readonly | fast, keys: oneKey, group: "sorted-set", since: "2.0.0",
		key: rankOf("zrevrank", true),
	},
	{
		name: "zrange", arity: -4, flags: readonly, keys: oneKey, group: "sorted-set", since: "1.2.0",
		syntax: "key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]",
		key:    rangeBy(anyOrder, false),
	},
	{
		name: "zrevrange", syntax: "key start stop [WITHSCORES]", arity: -4, flags: readonly, keys: oneKey, group: "sorted-set", since: "1.2.0",
		key: rangeBy(byRank, true),
	},
	{
		name: "zrangebyscore", arity: -4, flags: readonly, keys: oneKey, group: "sorted-set", since: "1.0.5",
		syntax: "key min max [WITHSCORES] [LIMIT offset count]",
		key:    rangeBy(byScore, false),
	},
	{
		name: "zrevrangebyscore", arity: -4, flags: readonly, keys: oneKey, group: "sorted-set", since: "2.2.0",
		syntax: "key max min [WITHSCORES] [LIMIT offset count]",
		key:    rangeBy(byScore, true),
	},
	{
		name: "zrangebylex", syntax: "key min max [LIMIT offset count]", arity: -4, flags: readonly, keys: oneKey, group: "sorted-set", since: "2.8.9",
		key: rangeBy(byName, false),
	},
	{
		name: "zrevrangebylex", syntax: "key max min [LIMIT offset count]", arity: -4, flags: readonly, keys: oneKey, group: "sorted-set", since: "2.8.9",
		key: rangeBy(byName, true),
	},
	{
		name: "zcount", syntax: "key min max", arity: 4, flags: readonly | fast, keys: oneKey, group: "sorted-set", since: "2.0.0",
		key: countBy(byScore),
	},
	{
		name: "zlexcount", syntax: "key min max", arity: 4, flags: readonly | fast, keys: oneKey, group: "sorted-set", since: "2.8.9",
		key: countBy(byName),
	},
	{
		name: "zremrangebyrank", syntax: "key start stop", arity: 4, flags: write, keys: oneKey, group: "sorted-set", since: "2.0.0",
		key: removeBy(byRank),
	},
	{
		name: "zremrangebyscore", syntax: "key min max", arity: 4, flags: write, keys: oneKey, group: "sorted-set", since: "1.2.0",
		key: removeBy(byScore),
	},
	{
		name: "zremrangebylex", syntax: "key min max", arity: 4, flags: write, keys: oneKey, group: "sorted-set", since: "2.8.9",
		key: removeBy(byName),
	},
	{
		name: "zpopmin", syntax: "key [count]", arity: -2, flags: write | fast, keys: oneKey, group: "sorted-set", since: "5.0.0",
		key: popScored(false),
	},
	{
		name: "zpopmax", syntax: "key [count]", arity: -2, flags: write | fast, keys: oneKey, group: "sorted-set", since: "5.0.0",
		key: popScored(true),
	},
	{
		name: "bzpopmin", syntax: "key [key ...] timeout", arity: -3, flags: write | fast | blocks, keys: keys{1, -2, 1}, group: "sorted-set", since: "5.0.0",
		waits: popRankedWaiting(false), key: atOnce(popRankedWaiting(false), (*reply).nullArray), differs: popDiffers,
	},
	{
		name: "bzpopmax", syntax: "key [key ...] timeout", arity: -3, flags: write | fast | blocks, keys: keys{1, -2, 1}, group: "sorted-set", since: "5.0.0",
		waits: popRankedWaiting(true), key: atOnce(popRankedWaiting(true), (*reply).nullArray), differs: popDiffers,
	},
	popping("zmpop", "sorted-set", [2]string{"MIN", "MAX"}, popRanked),
	popping("bzmpop", "sorted-set", [2]string{"MIN", "MAX"}, popRanked),
	{
		name: "zrandmember", syntax: "key [count [WITHSCORES]]", arity: -2, flags: readonly, keys: oneKey, group: "sorted-set", since: "6.2.0",
		key: randomScored, differs: "an error if a negative count makes the reply larger than some 4 MiB",
	},
	{
		name: "zscan", syntax: "key cursor [MATCH pattern] [COUNT count]", arity: -3, flags: readonly, keys: oneKey, group: "sorted-set", since: "2.8.0",
		differs: scanDiffers,
		key:     scanItems(node.SortedSet),
	},
	{
		name: "zunion", arity: -3, flags: readonly | movable, group: "sorted-set", since: "6.2.0",
		syntax:  "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX] [WITHSCORES]",
		differs: oneByOne,
		serve:   unionSorted.serve,
	},
	{
		name: "zinter", arity: -3, flags: readonly | movable, group: "sorted-set", since: "6.2.0",
		syntax:  "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX] [WITHSCORES]",
		differs: oneByOne,
		serve:   interSorted.serve,
	},
	{
		name: "zdiff", syntax: "numkeys key [key ...] [WITHSCORES]", arity: -3, flags: readonly | movable, group: "sorted-set", since: "6.2.0",
		differs: oneByOne,
		serve:   diffSorted.serve,
	},
	{
		name: "zintercard", syntax: "numkeys key [key ...] [LIMIT limit]", arity: -3, flags: readonly | movable, group: "sorted-set", since: "7.0.0",
		differs: oneByOne,
		serve:   interCount.serve,
	},
}

func scoreOf(args [][]byte) (change, error) {
	return look(node.SortedSet, func(set *collection.Collection, w *reply) { w.scoresOf(set, args[1:]) }), nil
}

func scoresOf(args [][]byte) (change, error) {
	return look(node.SortedSet, func(set *collection.Collection, w *reply) {
		w.array(len(args) - 1)
		w.scoresOf(set, args[1:])
	}), nil
}

func (w *reply) scoresOf(set *collection.Collection, names [][]byte) {
	for _, m := range set.Find(names...) {
		if m == nil {
			w.null()
		} else {
			w.score(scoredOf(m)[0].score)
		}
	}
}

// rankOf is the key of ZRANK and ZREVRANK.
func rankOf(name string, reverse bool) func([][]byte) (change, error) {
	return func(args [][]byte) (change, error) {
		score := len(args) > 2
		switch {
		case len(args) > 3:
			return nil, wrongNumber(name)
		case score && !bytes.EqualFold(args[2], []byte("withscore")):
			return nil, errSyntax
		}
		return look(node.SortedSet, func(set *collection.Collection, w *reply) {
			found := set.Find(args[1])[0]
			switch {
			case found == nil && score:
				w.nullArray()
				return
			case found == nil:
				w.null()
				return
			}
			m := scoredOf(found)[0]
			rank := set.Rank(m.score, m.member)
			if reverse {
				rank = set.Len() - 1 - rank
			}
			if score {
				w.array(2)
			}
			if w.integer(int64(rank)); score {
				w.score(m.score)
			}
		}), nil
	}
}
