package redis

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/chordkv/chord/node"
)

// set parses SET, and each pair of MSET.
func set(args [][]byte) (Change, error) {
	o, e, err := parseSet(args)
	if err != nil {
		return nil, err
	}
	b := args[1]
	return func(v *Value, w *Reply) {
		holds, err := o.holds(v)
		if o.get && err == nil {
			err = v.plain()
		}
		switch {
		case err != nil:
			w.Fail(err)
			return
		case o.get:
			get(v, w)
		case holds:
			w.OK()
		default:
			w.Null()
		}
		if holds {
			v.put(b, &o, e)
		}
	}, nil
}

func parseSet(args [][]byte) (o options, e expiry, err error) {
	if o, err = parseOptions(args[2:], allowNeeds|allowMatch|allowGet|allowKeep|allowExpiry); err == nil {
		e, err = o.expiry("set")
	}
	return o, e, err
}

// put stores the value of a SET.
func (v *Value) put(b []byte, o *options, e expiry) {
	until, timed := v.expiry, v.timed
	v.setString(b, e)
	if o.keep {
		v.expiry, v.timed = until, timed
	}
}

func quickSet(args [][]byte) (node.Op, Answer) {
	if len(args) == 2 {
		return node.Op{Kind: node.OpPut, Value: args[1]}, answerSet
	}
	o, e, err := parseSet(args)
	if err != nil || o.get || o.keep || o.match != nil {
		return node.Op{}, nil
	}
	op := node.Op{Kind: node.OpPut, Value: args[1], If: o.needs, TTL: e.in, Expires: e.at}
	return op, answerSet
}

func answerSet(w *Reply, _ *node.Result, refused bool) {
	if refused {
		w.Null()
		return
	}
	w.OK()
}

func setNX(args [][]byte) (Change, error) {
	b := args[1]
	return func(v *Value, w *Reply) {
		w.Bool(!v.found)
		if !v.found {
			v.setString(b, expiry{})
		}
	}, nil
}

func quickSetNX(args [][]byte) (node.Op, Answer) {
	return node.Op{Kind: node.OpPut, Value: args[1], If: node.IfAbsent}, answerDone
}

// answerDone replies 1 if the write was applied, and 0 if its condition did not hold.
func answerDone(w *Reply, _ *node.Result, refused bool) { w.Bool(!refused) }

// setFor returns the ParseKey of SETEX or PSETEX.
func setFor(name string, s scale) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		e, err := parseExpiry(name, args[1], s)
		if err != nil {
			return nil, err
		}
		b := args[2]
		return func(v *Value, w *Reply) {
			v.setString(b, e)
			w.OK()
		}, nil
	}
}

func quickSetFor(name string, s scale) func([][]byte) (node.Op, Answer) {
	return func(args [][]byte) (node.Op, Answer) {
		e, err := parseExpiry(name, args[1], s)
		if err != nil {
			return node.Op{}, nil
		}
		return node.Op{Kind: node.OpPut, Value: args[2], TTL: e.in, Expires: e.at}, answerSet
	}
}

// deleteIf parses DELEX.
func deleteIf(args [][]byte) (Change, error) {
	o, err := parseOptions(args[1:], allowMatch)
	if err != nil {
		return nil, err
	}
	return func(v *Value, w *Reply) {
		if !v.found {
			w.Integer(0)
			return
		}
		done, err := o.holds(v)
		if err != nil {
			w.Fail(err)
			return
		}
		w.Bool(done)
		if done {
			v.deleteKey()
		}
	}, nil
}

func deleteIfEqual(args [][]byte) (Change, error) {
	return deleteIf([][]byte{args[0], []byte("IFEQ"), args[1]})
}

// holds reports whether the condition of a SET or DELEX is met.
func (o *options) holds(v *Value) (bool, error) {
	switch {
	case o.needs != node.Always:
		return v.found == (o.needs == node.IfPresent), nil
	case o.match == nil:
		return true, nil
	case !v.found:
		return o.unlike, nil
	}
	if err := v.plain(); err != nil {
		return false, err
	}
	if !o.digest {
		return bytes.Equal(v.bytes, o.match) != o.unlike, nil
	}
	if len(o.match) != 16 {
		return false, Error("ERR must be exactly 16 hexadecimal characters")
	}
	return strings.EqualFold(digestOf(v.bytes), string(o.match)) != o.unlike, nil
}

func digestOf(b []byte) string { return fmt.Sprintf("%016x", xxh3.Hash(b)) }

func digest(v *Value, w *Reply) {
	switch err := v.plain(); {
	case err != nil:
		w.Fail(err)
	case !v.found:
		w.Null()
	default:
		w.Text(digestOf(v.bytes))
	}
}
