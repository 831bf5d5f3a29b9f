package redis

import (
	"bytes"
	"math"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redisfloat"
	"github.com/chordkv/chord/node"
)

// addition holds the arguments of ZADD or ZINCRBY.
type addition struct {
	absent, present bool // NX, XX
	greater, less   bool // GT, LT
	changed         bool // CH: members with a new score count too
	by              bool // INCR: there is one member, to whose score this one is added
	members         [][]byte
	scores          []float64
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
	for ; len(args) > 0; args = args[2:] {
		score, ok := redisfloat.ParseScore(args[0])
		if !ok {
			return nil, errFloat
		}
		a.scores, a.members = append(a.scores, score), append(a.members, args[1])
	}
	return a.change, nil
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

// change implements [Change].
func (a *addition) change(v *Value, w *Reply) {
	editCollection(node.SortedSet, func(set *collection.Collection, w *Reply) bool {
		var put sorted
		added, moved := 0, 0
		score, allowed := 0.0, false       // of the last member
		now := make(map[string]float64, 1) // the scores of those that this command has changed
		for i, found := range set.Find(a.members...) {
			name := a.members[i]
			old, there := now[string(name)]
			if !there && found != nil {
				old, there = scoredOf(found)[0].score, true
			}
			if score, allowed = a.next(old, there, a.scores[i]); !allowed || there && score == old {
				continue
			}
			if there {
				moved++
			} else {
				added++
			}
			now[string(name)], put = score, append(put, scored{name, score})
		}
		if math.IsNaN(score) {
			w.Fail(Error("ERR resulting score is not a number (NaN)"))
			return false
		}
		if len(put) > 0 {
			set.Put(put.items())
		}
		switch {
		case a.by && allowed:
			w.score(score)
		case a.by:
			w.Null()
		case a.changed:
			w.Integer(int64(added + moved))
		default:
			w.Integer(int64(added))
		}
		return len(put) > 0
	})(v, w)
}

// next returns a member's new score, and whether the options allow the update. old is valid only if there is set.
func (a *addition) next(old float64, there bool, score float64) (float64, bool) {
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
