package redis

import (
	"bytes"
	"math"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/redisfloat"
	"github.com/chordkv/chord/node"
)

// addition holds the options of ZADD or ZINCRBY.
type addition struct {
	absent, present bool // NX, XX
	greater, less   bool // GT, LT
	changed         bool // CH: members with a new score count too
	by              bool // INCR: there is one member, to whose score this one is added
}

func addScored(args [][]byte) (Change, error) { return parseAddition(addition{}, args[1:]) }

func increaseScore(args [][]byte) (Change, error) {
	return parseAddition(addition{by: true}, args[1:])
}

func parseAddition(a addition, args [][]byte) (Change, error) {
	for len(args) > 0 && a.option(args[0]) {
		args = args[1:]
	}
	switch {
	case len(args) == 0 || len(args)%2 != 0:
		return nil, ErrSyntax
	case a.absent && a.present:
		return nil, Error("ERR XX and NX options at the same time are not compatible")
	case a.absent && (a.greater || a.less) || a.greater && a.less:
		return nil, Error("ERR GT, LT, and/or NX options at the same time are not compatible")
	case a.by && len(args) > 2:
		return nil, Error("ERR INCR option supports a single increment-element pair")
	}
	if len(args) == 2 {
		score, ok := redisfloat.ParseScore(args[0])
		if !ok {
			return nil, errFloat
		}
		return a.one(scored{args[1], score}), nil
	}
	members, scores := make(items, len(args)/2), make([]float64, len(args)/2)
	for i := range members {
		score, ok := redisfloat.ParseScore(args[2*i])
		if !ok {
			return nil, errFloat
		}
		scores[i], members[i] = score, args[2*i+1]
	}
	return a.several(members, scores), nil
}

// option records word and reports true if it is an option.
func (a *addition) option(word []byte) bool {
	if len(word) < 2 || word[0] < 'A' { // most commands have no option, and a score needs no conversion
		return false
	}
	switch string(bytes.ToUpper(word)) {
	case "NX":
		a.absent = true
	case "XX":
		a.present = true
	case "GT":
		a.greater = true
	case "LT":
		a.less = true
	case "CH":
		a.changed = true
	case "INCR":
		a.by = true
	default:
		return false
	}
	return true
}

func (a addition) event() feed.Event {
	if a.by {
		return feed.ZIncr
	}
	return feed.ZAdd
}

// one returns the change for a single member.
func (a addition) one(m scored) Change {
	return func(v *Value, w *Reply) {
		v.editCollection(node.SortedSet, a.event(), w, func(set *collection.Collection, w *Reply) bool {
			stored, there := collection.Get(set, m.member)
			old, _ := collection.Score(stored)
			score, allowed := a.next(old, there, m.score)
			if math.IsNaN(score) {
				w.Fail(Error("ERR resulting score is not a number (NaN)"))
				return false
			}
			changes := allowed && (!there || score != old)
			if changes {
				set.Put(items{m.member, collection.AppendScore(nil, score+0)}) // adding 0 turns -0 into 0, as Redis does
			}
			switch {
			case a.by && allowed:
				w.score(score)
			case a.by:
				w.Null()
			case changes && (a.changed || !there):
				w.Integer(1)
			default:
				w.Integer(0)
			}
			return changes
		})
	}
}

// several returns the change for more than one member, which excludes INCR.
func (a addition) several(members items, scores []float64) Change {
	return editCollection(node.SortedSet, feed.ZAdd, func(set *collection.Collection, w *Reply) bool {
		var put sorted
		counted := 0
		now := make(map[string]float64) // the scores that this command has changed
		for i, found := range set.Find(members...) {
			name := members[i]
			old, there := now[string(name)]
			if !there && found != nil {
				old, there = scoredOf(found)[0].score, true
			}
			score, allowed := a.next(old, there, scores[i])
			if !allowed || there && score == old {
				continue
			}
			if a.changed || !there {
				counted++
			}
			now[string(name)], put = score, append(put, scored{name, score})
		}
		if len(put) > 0 {
			set.Put(put.items())
		}
		w.Integer(int64(counted))
		return len(put) > 0
	})
}

// next returns a member's new score, and whether the options allow the update. old is valid only if there is set.
func (a addition) next(old float64, there bool, score float64) (float64, bool) {
	if !there {
		return score, !a.present
	}
	if a.absent {
		return old, false
	}
	if a.by {
		score += old
	}
	return score, !(a.greater && score <= old || a.less && score >= old)
}
