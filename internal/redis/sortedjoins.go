package redis

import (
	"bytes"
	"math"
	"slices"

	"github.com/chordkv/chord/internal/redis/redisfloat"
	"github.com/chordkv/chord/node"
)

// sortedJoin describes the union, intersection or difference of sorted sets.
type sortedJoin struct {
	name  string
	all   bool                    // the result may have members that are not in the first set
	keeps func(in, sets int) bool // whether to keep a member that occurs in that many sets
	plain bool                    // WEIGHTS and AGGREGATE are not allowed
	count bool                    // the reply is the number of members
	store bool                    // the result is stored, so WITHSCORES is not allowed
}

var (
	unionSorted = sortedJoin{name: "zunion", all: true, keeps: func(int, int) bool { return true }}
	interSorted = sortedJoin{name: "zinter", keeps: func(in, sets int) bool { return in == sets }}
	diffSorted  = sortedJoin{name: "zdiff", keeps: func(in, _ int) bool { return in == 1 }, plain: true}
	interCount  = sortedJoin{name: "zintercard", keeps: interSorted.keeps, plain: true, count: true}
)

// parseQuery parses ZUNION, ZINTER, ZDIFF or ZINTERCARD.
func (j sortedJoin) parseQuery(args [][]byte) ([][]byte, Query, error) {
	keys, options, err := countedKeys(j.name, args[1:])
	return keys, func(sets []*Value, w *Reply) error {
		joined, o, err := j.of(sets, options)
		switch {
		case err != nil:
			return err
		case j.count:
			w.Integer(min(int64(len(joined)), o.limit))
		default:
			slices.SortFunc(joined, scored.compare)
			w.scored(joined, o.scores)
		}
		return nil
	}, err
}

// of parses the options and combines the sets. As in Redis, a key of the wrong type is reported before an invalid
// option.
func (j sortedJoin) of(sets []*Value, options [][]byte) (joined sorted, o joinOptions, err error) {
	for _, v := range sets {
		if v.found && v.form != node.SortedSet && v.form != node.Set {
			return nil, o, ErrWrongType
		}
	}
	if o, err = j.parse(options, len(sets)); err == nil {
		joined, err = j.join(sets, &o)
	}
	return joined, o, err
}

// anySet returns the members of a sorted set, or those of a set with a score of 1.
func (v *Value) anySet() (sorted, error) {
	if v.form != node.Set {
		list, err := v.allItems(node.SortedSet)
		return scoredOf(list), err
	}
	list, err := v.allItems(node.Set)
	set := make(sorted, len(list))
	for i, member := range list {
		set[i] = scored{member, 1}
	}
	return set, err
}

// join returns the members of the result, in no particular order. It decodes one set at a time, because there may be
// many.
func (j sortedJoin) join(sets []*Value, o *joinOptions) (joined sorted, err error) {
	var in []int // how many sets have the member
	at := make(map[string]int)
	for i := range sets {
		set, err := sets[i].anySet()
		if err != nil {
			return nil, err
		}
		for _, m := range set {
			score := orZero(m.score * o.weights[i])
			n, found := at[string(m.member)]
			switch {
			case found:
				joined[n].score = orZero(o.add(joined[n].score, score))
				in[n]++
			case i == 0 || j.all:
				at[string(m.member)] = len(joined)
				joined, in = append(joined, scored{m.member, score}), append(in, 1)
			}
		}
	}
	kept := joined[:0]
	for i, m := range joined {
		if j.keeps(in[i], len(sets)) {
			kept = append(kept, m)
		}
	}
	return kept, nil
}

// orZero replaces NaN, such as the sum of opposite infinities, with 0.
func orZero(f float64) float64 {
	if math.IsNaN(f) {
		return 0
	}
	return f
}

// joinOptions holds the options of a sortedJoin.
type joinOptions struct {
	weights []float64 // of the sets
	add     func(a, b float64) float64
	scores  bool
	limit   int64
}

func sumOf(a, b float64) float64 { return a + b }

var aggregates = map[string]func(a, b float64) float64{"SUM": sumOf, "MIN": math.Min, "MAX": math.Max}

func (j sortedJoin) parse(args [][]byte, sets int) (joinOptions, error) {
	o := joinOptions{weights: slices.Repeat([]float64{1}, sets), add: sumOf, limit: math.MaxInt64}
	for len(args) > 0 {
		word := string(bytes.ToUpper(args[0]))
		args = args[1:]
		switch {
		case word == "WITHSCORES" && !j.count && !j.store:
			o.scores = true
		case word == "WEIGHTS" && !j.plain && len(args) >= sets:
			for i := range o.weights {
				var ok bool
				if o.weights[i], ok = redisfloat.ParseScore(args[i]); !ok {
					return o, Error("ERR weight value is not a float")
				}
			}
			args = args[sets:]
		case word == "AGGREGATE" && !j.plain && len(args) > 0:
			if o.add = aggregates[string(bytes.ToUpper(args[0]))]; o.add == nil {
				return o, ErrSyntax
			}
			args = args[1:]
		case word == "LIMIT" && j.count && len(args) > 0:
			n, ok := ParseInt(args[0])
			if !ok || n < 0 {
				return o, Error("ERR LIMIT can't be negative")
			}
			if o.limit = n; n == 0 {
				o.limit = math.MaxInt64
			}
			args = args[1:]
		default:
			return o, ErrSyntax
		}
	}
	return o, nil
}
