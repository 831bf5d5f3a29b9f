package redis

import (
	"bytes"
	"math"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// popScored returns the ParseKey of ZPOPMIN or ZPOPMAX.
func popScored(greatest bool) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		count, counted := int64(1), len(args) > 1
		if len(args) > 2 {
			return nil, ErrSyntax
		}
		if counted {
			var ok bool
			if count, ok = ParseInt(args[1]); !ok || count < 0 {
				return nil, Error("ERR value is out of range, must be positive")
			}
		}
		return popScores(greatest, count, func(taken sorted, w *Reply) {
			if counted || len(taken) == 0 {
				w.scored(taken, true)
				return
			}
			w.Array(2) // without a count, the reply is flat in RESP3 too
			w.Bulk(taken[0].member)
			w.score(taken[0].score)
		}), nil
	}
}

// popScores returns a change that pops the members with the highest or the lowest scores.
func popScores(greatest bool, count int64, say func(taken sorted, w *Reply)) Change {
	event := feed.ZPopMin
	if greatest {
		event = feed.ZPopMax
	}
	return cutScored(event, func(set *collection.Collection, _ bool) (from, to int) {
		n := int(min(count, int64(set.Len())))
		if greatest {
			return set.Len() - n, set.Len()
		}
		return 0, n
	}, greatest, say)
}

func randomScored(args [][]byte) (Change, error) {
	if len(args) == 1 {
		return anyName(node.SortedSet), nil
	}
	count, err := parseSample(args[1])
	scores := len(args) == 3
	switch {
	case err != nil:
		return nil, err
	case len(args) > 3 || scores && !bytes.EqualFold(args[2], []byte("withscores")):
		return nil, ErrSyntax
	case scores && (count < -math.MaxInt64/2 || count > math.MaxInt64/2):
		return nil, Error("ERR value is out of range")
	}
	return readCollection(node.SortedSet, func(set *collection.Collection, w *Reply) {
		some, err := w.sample(set, count)
		if err != nil {
			w.Fail(err)
			return
		}
		members := scoredOf(some)
		if count >= int64(set.Len()) {
			members = members.reversed() // as Redis has them
		}
		w.scored(members, scores)
	}), nil
}
