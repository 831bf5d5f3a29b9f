package redis

import (
	"bytes"
	"cmp"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/redisfloat"
	"github.com/chordkv/chord/node"
)

// sorted is a list of sorted set members, ordered by score and then by name.
type sorted []scored

type scored struct {
	member []byte
	score  float64
}

func (m scored) compare(other scored) int {
	if m.score != other.score {
		return cmp.Compare(m.score, other.score)
	}
	return bytes.Compare(m.member, other.member)
}

// scoredOf decodes the items of a sorted set.
func scoredOf(list items) sorted {
	set := make(sorted, len(list)/2)
	for i := range set {
		score, _ := collection.Score(list[2*i+1]) // there is one: see collection.Open
		set[i] = scored{list[2*i], score}
	}
	return set
}

// items encodes the members for storage.
func (s sorted) items() items {
	list, scores := make(items, 0, 2*len(s)), make([]byte, 0, collection.ScoreSize*len(s))
	for _, m := range s {
		scores = collection.AppendScore(scores, m.score+0) // adding 0 turns -0 into 0, as Redis does
		list = append(list, m.member, scores[len(scores)-collection.ScoreSize:])
	}
	return list
}

// cutScored returns a change that removes a range of members and passes them to say, last first if reverse is set.
func cutScored(event feed.Event, find rankRange, reverse bool, say func(taken sorted, w *Reply)) Change {
	return editCollection(node.SortedSet, event, func(set *collection.Collection, w *Reply) bool {
		from, to := find(set, false)
		taken := scoredOf(set.Slice(from, to))
		if reverse {
			taken = taken.reversed()
		}
		set.Cut(from, to)
		say(taken, w)
		return len(taken) > 0
	})
}

func (s sorted) reversed() sorted {
	reversed := make(sorted, len(s))
	for i, m := range s {
		reversed[len(s)-1-i] = m
	}
	return reversed
}

// score writes a double, which is a bulk string in RESP2.
func (w *Reply) score(f float64) {
	var buf [32]byte
	text := redisfloat.AppendScore(buf[:0], f)
	if !w.RESP3 {
		w.Bulk(text)
		return
	}
	w.Out = append(append(append(w.Out, ','), text...), '\r', '\n')
}

// scored writes an array of members, optionally with scores: as pairs in RESP3, and alternating in RESP2.
func (w *Reply) scored(list sorted, scores bool) {
	if scores && !w.RESP3 {
		w.Array(2 * len(list))
	} else {
		w.Array(len(list))
	}
	for _, m := range list {
		if scores && w.RESP3 {
			w.Array(2)
		}
		w.Bulk(m.member)
		if scores {
			w.score(m.score)
		}
	}
}
