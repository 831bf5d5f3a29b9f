package redis

import (
	"bytes"
	"math"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// This file has the commands that select list elements by index or by value. Negative indexes count from the end.

const (
	errNoIndex     Error = "ERR index out of range"
	errRank        Error = "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"
	errRankZero    Error = "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list"
	errMatchCount  Error = "ERR COUNT can't be negative"
	errMatchMaxLen Error = "ERR MAXLEN can't be negative"
)

// indexIn resolves a negative index. It reports false if the index is out of range.
func indexIn(list *collection.Collection, index int64) (int, bool) {
	if index < 0 {
		index += int64(list.Len())
	}
	return int(index), index >= 0 && index < int64(list.Len())
}

// indexRange converts inclusive indexes, which may be negative or out of range, to a half-open range.
func indexRange(c *collection.Collection, first, last int64) (from, to int) {
	n := int64(c.Len())
	if first < 0 {
		first = max(first+n, 0)
	}
	if last < 0 {
		last += n
	}
	if last = min(last, n-1); first > last {
		return 0, 0
	}
	return int(first), int(last) + 1
}

func listRange(args [][]byte) (Change, error) {
	first, ok := ParseInt(args[1])
	last, ok2 := ParseInt(args[2])
	if !ok || !ok2 {
		return nil, ErrInteger
	}
	return readCollection(node.List, func(list *collection.Collection, w *Reply) { w.Bulks(list.Slice(indexRange(list, first, last))) }), nil
}

func listTrim(args [][]byte) (Change, error) {
	first, ok := ParseInt(args[1])
	last, ok2 := ParseInt(args[2])
	if !ok || !ok2 {
		return nil, ErrInteger
	}
	return func(v *Value, w *Reply) {
		v.editCollection(node.List, feed.LTrim, w, func(list *collection.Collection, w *Reply) bool {
			before := list.Len()
			from, to := indexRange(list, first, last)
			list.Cut(to, before)
			list.Cut(0, from)
			w.OK()
			if before > 0 && list.Len() == before { // Redis sends the event even if nothing is removed
				v.notify(feed.LTrim)
			}
			return list.Len() < before
		})
	}, nil
}

func listIndex(args [][]byte) (Change, error) {
	return readCollection(node.List, func(list *collection.Collection, w *Reply) {
		index, ok := ParseInt(args[1])
		switch at, found := indexIn(list, index); {
		case list.Len() > 0 && !ok: // Redis checks the index only if the key exists
			w.Fail(ErrInteger)
		case !found:
			w.Null()
		default:
			w.popped(list.Slice(at, at+1))
		}
	}), nil
}

func listSet(args [][]byte) (Change, error) {
	return editCollection(node.List, feed.LSet, func(list *collection.Collection, w *Reply) bool {
		index, ok := ParseInt(args[1])
		switch at, found := indexIn(list, index); {
		case list.Len() == 0:
			w.Fail(ErrNoKey)
		case !ok:
			w.Fail(ErrInteger)
		case !found:
			w.Fail(errNoIndex)
		default:
			list.Replace(at, args[2])
			w.OK()
			return true
		}
		return false
	}), nil
}

func listInsert(args [][]byte) (Change, error) {
	behind := 0
	switch string(bytes.ToUpper(args[1])) {
	case "BEFORE":
	case "AFTER":
		behind = 1
	default:
		return nil, ErrSyntax
	}
	pivot, element := search{element: args[2], rank: 1, count: 1}, args[3]
	return editCollection(node.List, feed.LInsert, func(list *collection.Collection, w *Reply) bool {
		if list.Len() == 0 {
			w.Integer(0)
			return false
		}
		at := pivot.in(list)
		if len(at) == 0 {
			w.Integer(-1)
			return false
		}
		list.Insert(at[0]+behind, items{element})
		replyLen(list, w)
		return true
	}), nil
}

// listRemove parses LREM. A positive count removes the first matches, a negative count the last, and 0 all.
func listRemove(args [][]byte) (Change, error) {
	n, ok := ParseInt(args[1])
	if !ok {
		return nil, ErrInteger
	}
	n = max(n, -math.MaxInt64) // the lowest has no opposite
	limit, element := int(min(max(n, -n), math.MaxInt)), args[2]
	if n == 0 {
		limit = math.MaxInt
	}
	return editCollection(node.List, feed.LRem, func(list *collection.Collection, w *Reply) bool {
		removed := list.RemoveMatches(limit, n < 0, func(item []byte) bool { return bytes.Equal(item, element) })
		w.Integer(int64(removed))
		return removed > 0
	}), nil
}

// search holds the arguments of LPOS.
type search struct {
	element []byte
	rank    int64 // the first match that counts; negative: from the end
	count   int64 // of matches; 0: all; -1: one, and the reply is no array
	most    int64 // elements to look at; 0: all
}

func parseSearch(args [][]byte) (s search, err error) {
	s = search{element: args[1], rank: 1, count: -1}
	for rest := args[2:]; len(rest) > 0; rest = rest[2:] {
		if len(rest) == 1 {
			return s, ErrSyntax
		}
		n, ok := ParseInt(rest[1])
		switch string(bytes.ToUpper(rest[0])) {
		case "RANK":
			switch s.rank = n; {
			case !ok:
				err = ErrInteger
			case n == 0:
				err = errRankZero
			case n == math.MinInt64:
				err = errRank
			}
		case "COUNT":
			if s.count = n; !ok || n < 0 {
				err = errMatchCount
			}
		case "MAXLEN":
			if s.most = n; !ok || n < 0 {
				err = errMatchMaxLen
			}
		default:
			err = ErrSyntax
		}
		if err != nil {
			return s, err
		}
	}
	return s, nil
}

// in returns the indexes of the matches.
func (s search) in(list *collection.Collection) (found []int) {
	skip, most := max(s.rank, -s.rank)-1, list.Len()
	if s.most > 0 {
		most = int(min(s.most, int64(most)))
	}
	limit := max(s.count, 1)
	if s.count == 0 || limit > maxPositions {
		limit = maxPositions
	}
	list.Each(most, s.rank < 0, func(index int, item []byte) bool {
		switch {
		case !bytes.Equal(item, s.element):
		case skip > 0:
			skip--
		default:
			found = append(found, index)
		}
		return int64(len(found)) < limit
	})
	return found
}

// maxPositions is the number of matches at which LPOS fails, because its reply would approach MaxReply.
const maxPositions = MaxReply / 16

func listPositions(args [][]byte) (Change, error) {
	s, err := parseSearch(args)
	if err != nil {
		return nil, err
	}
	return readCollection(node.List, func(list *collection.Collection, w *Reply) {
		found := s.in(list)
		switch {
		case len(found) == maxPositions:
			w.Fail(ErrReplyTooLarge)
			return
		case s.count >= 0:
			w.Array(len(found))
		case len(found) == 0:
			w.Null()
		}
		for _, at := range found {
			w.Integer(int64(at))
		}
	}), nil
}
