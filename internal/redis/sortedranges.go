package redis

import (
	"bytes"
	"math"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/redisfloat"
	"github.com/chordkv/chord/node"
)

// rankRange returns the half-open range of ranks that a command selects. reverse searches from the end, which matters
// for ranges by rank, and for ranges by name when the scores differ.
type rankRange func(set *collection.Collection, reverse bool) (from, to int)

// order says whether a range is given by rank, score or name.
type order uint8

const (
	anyOrder order = iota
	byRank
	byScore
	byName
)

// parseRange parses the two bounds of a range.
func (o order) parseRange(low, high []byte) (rankRange, error) {
	switch o {
	case byScore:
		return scores(low, high)
	case byName:
		return names(low, high)
	}
	return ranks(low, high)
}

func ranks(low, high []byte) (rankRange, error) {
	first, ok := ParseInt(low)
	last, ok2 := ParseInt(high)
	if !ok || !ok2 {
		return nil, ErrInteger
	}
	return func(set *collection.Collection, reverse bool) (int, int) {
		from, to := indexRange(set, first, last)
		if reverse {
			return set.Len() - to, set.Len() - from
		}
		return from, to
	}, nil
}

// parseScoreEdge parses a score bound. open means that the bound is exclusive.
func parseScoreEdge(arg []byte) (score float64, open, ok bool) {
	arg, open = bytes.CutPrefix(arg, []byte("("))
	score, ok = redisfloat.ParseScore(arg)
	return score, open, ok || len(arg) == 0 // nothing is 0 here
}

func scores(low, high []byte) (rankRange, error) {
	least, above, ok := parseScoreEdge(low)
	most, below, ok2 := parseScoreEdge(high)
	if !ok || !ok2 {
		return nil, Error("ERR min or max is not a float")
	}
	return func(set *collection.Collection, _ bool) (int, int) {
		from, to := rankOfScore(set, least, above), rankOfScore(set, most, !below)
		return from, max(from, to)
	}, nil
}

// rankOfScore returns how many members have a lower score or, if also is set, a lower or equal one.
func rankOfScore(set *collection.Collection, score float64, also bool) int {
	if also && math.IsInf(score, 1) {
		return set.Len()
	}
	if also {
		score = math.Nextafter(score, math.Inf(1))
	}
	return set.Rank(score, nil)
}

// nameEdge is a bound of a range by name.
type nameEdge struct {
	end  int    // -1: before all names, 1: behind them
	name []byte // else
	open bool   // the name itself does not belong to the range
}

func parseNameEdge(arg []byte) (e nameEdge, ok bool) {
	switch {
	case string(arg) == "-":
		e.end = -1
	case string(arg) == "+":
		e.end = 1
	case len(arg) > 0 && (arg[0] == '[' || arg[0] == '('):
		e.open, e.name = arg[0] == '(', arg[1:]
	default:
		return e, false
	}
	return e, true
}

// compare compares a member with the bound.
func (e *nameEdge) compare(m scored) int {
	if e.end != 0 {
		return -e.end
	}
	return bytes.Compare(m.member, e.name)
}

// rank returns how many members come before the bound, including an equal member if also is set. All members must have
// the given score.
func (e *nameEdge) rank(set *collection.Collection, score float64, also bool) int {
	switch {
	case e.end < 0:
		return 0
	case e.end > 0:
		return set.Len()
	case also:
		return set.Rank(score, append(bytes.Clone(e.name), 0)) // the next name that is possible
	}
	return set.Rank(score, e.name)
}

func names(low, high []byte) (rankRange, error) {
	least, ok := parseNameEdge(low)
	most, ok2 := parseNameEdge(high)
	if !ok || !ok2 {
		return nil, Error("ERR min or max not valid string range item")
	}
	return func(set *collection.Collection, reverse bool) (from, to int) {
		if !set.Large() {
			return namesIn(scoredOf(set.All()), &least, &most, reverse)
		}
		score := scoredOf(set.Slice(0, 1)) // that of all members, or there is no order of names
		if len(score) == 0 {
			return 0, 0
		}
		from, to = least.rank(set, score[0].score, least.open), most.rank(set, score[0].score, !most.open)
		return from, max(from, to)
	}, nil
}

// namesIn finds a range by name the way Redis does in a small set, even if the scores differ and the names are
// therefore out of order.
func namesIn(set sorted, least, most *nameEdge, reverse bool) (from, to int) {
	above := func(m scored) bool { c := least.compare(m); return c > 0 || c == 0 && !least.open }
	below := func(m scored) bool { c := most.compare(m); return c < 0 || c == 0 && !most.open }
	n := len(set)
	if n == 0 || !above(set[n-1]) || !below(set[0]) {
		return 0, 0
	}
	if reverse {
		for to = n; to > 0 && !below(set[to-1]); {
			to--
		}
		for from = to; from > 0 && above(set[from-1]); {
			from--
		}
		return from, to
	}
	for from < n && !above(set[from]) {
		from++
	}
	for to = from; to < n && below(set[to]); {
		to++
	}
	return from, to
}

// query holds the options of ZRANGE and of the older commands that it subsumes.
type query struct {
	by            order
	reverse       bool
	scores        bool
	offset, count int64 // of LIMIT; a negative count is no limit
}

// rangeBy returns the ParseKey of a range command. ZRANGE has anyOrder, because its options choose the order and the
// direction.
func rangeBy(by order, reverse bool) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		q := query{by: by, reverse: reverse}
		find, err := q.parseRange(args)
		if err != nil {
			return nil, err
		}
		return readCollection(node.SortedSet, func(set *collection.Collection, w *Reply) { w.scored(find(set), q.scores) }), nil
	}
}

// parseRange parses the arguments from the key on, and returns a function that selects the members.
func (q *query) parseRange(args [][]byte) (func(*collection.Collection) sorted, error) {
	q.count = -1
	if err := q.parse(args[3:]); err != nil {
		return nil, err
	}
	low, high := args[1], args[2]
	if q.reverse && q.by != byRank {
		low, high = high, low
	}
	find, err := q.by.parseRange(low, high)
	return func(set *collection.Collection) sorted {
		found := scoredOf(set.Slice(q.limit(find(set, q.reverse))))
		if q.reverse {
			return found.reversed()
		}
		return found
	}, err
}

func (q *query) parse(args [][]byte) error {
	free := q.by == anyOrder
	for ; len(args) > 0; args = args[1:] {
		switch word := string(bytes.ToUpper(args[0])); {
		case word == "WITHSCORES":
			q.scores = true
		case word == "LIMIT" && len(args) > 2:
			var ok, ok2 bool
			q.offset, ok = ParseInt(args[1])
			q.count, ok2 = ParseInt(args[2])
			if !ok || !ok2 {
				return ErrInteger
			}
			args = args[2:]
		case word == "REV" && free && !q.reverse:
			q.reverse = true
		case word == "BYSCORE" && q.by == anyOrder:
			q.by = byScore
		case word == "BYLEX" && q.by == anyOrder:
			q.by = byName
		default:
			return ErrSyntax
		}
	}
	if q.by == anyOrder {
		q.by = byRank
	}
	if q.by == byRank && q.count == -1 {
		q.offset = 0 // LIMIT with this count is allowed, and means nothing
	}
	switch {
	case q.by == byRank && q.count != -1:
		return Error("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	case q.by == byName && q.scores:
		return Error("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
	}
	return nil
}

// limit applies LIMIT to a range of ranks.
func (q *query) limit(from, to int) (int, int) {
	n := int64(to - from)
	if q.offset < 0 || q.offset >= n {
		return 0, 0
	}
	if n -= q.offset; q.count >= 0 {
		n = min(n, q.count)
	}
	if q.reverse {
		to -= int(q.offset)
		return to - int(n), to
	}
	from += int(q.offset)
	return from, from + int(n)
}

// countBy returns the ParseKey of ZCOUNT or ZLEXCOUNT.
func countBy(by order) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		find, err := by.parseRange(args[1], args[2])
		if err != nil {
			return nil, err
		}
		return readCollection(node.SortedSet, func(set *collection.Collection, w *Reply) {
			from, to := find(set, false)
			w.Integer(int64(to - from))
		}), nil
	}
}

// removeBy returns the ParseKey of a command that removes a range.
func removeBy(by order, event feed.Event) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		find, err := by.parseRange(args[1], args[2])
		if err != nil {
			return nil, err
		}
		return editCollection(node.SortedSet, event, func(set *collection.Collection, w *Reply) bool {
			from, to := find(set, false)
			set.Cut(from, to)
			w.Integer(int64(to - from))
			return from < to
		}), nil
	}
}
