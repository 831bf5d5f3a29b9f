package redis

import (
	"math"
	"math/big"
	"strconv"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/redisfloat"
	"github.com/chordkv/chord/node"
)

// incrementBy returns the ParseKey of a command that adds sign times its argument, or sign if it has none.
func incrementBy(sign int64) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		n, err := addend(args, sign)
		if err != nil {
			return nil, err
		}
		return func(v *Value, w *Reply) {
			if err := v.plain(); err != nil {
				w.Fail(err)
				return
			}
			old, ok := int64(0), true
			if v.found {
				old, ok = ParseInt(v.bytes)
			}
			switch {
			case !ok:
				w.Fail(ErrInteger)
			case n > 0 && old > math.MaxInt64-n || n < 0 && old < math.MinInt64-n:
				w.Fail(ErrOverflow)
			default:
				v.edit(strconv.AppendInt(nil, old+n, 10))
				v.notify(feed.IncrBy)
				w.Integer(old + n)
			}
		}, nil
	}
}

func quickBy(sign int64) func([][]byte) (node.Op, Answer) {
	return func(args [][]byte) (node.Op, Answer) {
		n, err := addend(args, sign)
		if err != nil {
			return node.Op{}, nil
		}
		return node.Op{Kind: node.OpIncrement, Add: n, Strict: true}, answerSum
	}
}

func answerSum(w *Reply, r *node.Result, refused bool) {
	if refused {
		w.Fail(ErrInteger)
		return
	}
	w.Integer(r.Number)
}

func addend(args [][]byte, sign int64) (int64, error) {
	if len(args) == 1 {
		return sign, nil
	}
	n, ok := ParseInt(args[1])
	switch {
	case !ok:
		return 0, ErrInteger
	case sign < 0 && n == math.MinInt64:
		return 0, Error("ERR decrement would overflow")
	}
	return sign * n, nil
}

// addFloat parses INCRBYFLOAT.
func addFloat(args [][]byte) (Change, error) {
	n, ok := redisfloat.Parse(args[1])
	if !ok {
		return nil, errFloat
	}
	return func(v *Value, w *Reply) {
		old, ok := new(big.Float), true
		if v.found {
			old, ok = redisfloat.Parse(v.bytes)
		}
		switch err := v.plain(); {
		case err != nil:
			w.Fail(err)
		case !ok:
			w.Fail(errFloat)
		case old.IsInf() || n.IsInf():
			w.Fail(errInfinite)
		default:
			sum := redisfloat.Format(redisfloat.Sum(old, n))
			v.edit(sum)
			v.notify(feed.IncrByFloat)
			w.Bulk(sum)
		}
	}, nil
}
