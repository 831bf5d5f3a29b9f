package redis

import (
	"bytes"
	"math"
	"strings"
)

const (
	errFieldType     Error = "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."
	errFieldOverflow Error = "ERR Invalid OVERFLOW type specified"
	errFieldReadOnly Error = "ERR BITFIELD_RO only supports the GET subcommand"
)

// fieldAction is a subcommand of BITFIELD that has a reply.
type fieldAction uint8

const (
	fieldGet fieldAction = iota
	fieldSet
	fieldIncrement
)

var fieldActions = map[string]fieldAction{"get": fieldGet, "set": fieldSet, "incrby": fieldIncrement}

// overflowMode selects what happens to a number that does not fit in its field.
type overflowMode uint8

const (
	overflowWrap     overflowMode = iota // the low bits are stored
	overflowSaturate                     // the nearest number that fits is stored
	overflowFail                         // nothing is stored, and the reply is null
)

var overflowModes = map[string]overflowMode{"wrap": overflowWrap, "sat": overflowSaturate, "fail": overflowFail}

// fieldOp is an action on an integer within a string. Unsigned fields have at most 63 bits, so all fit in an int64.
type fieldOp struct {
	at       int64 // the offset of the most significant bit
	operand  int64
	width    uint8
	signed   bool
	action   fieldAction
	overflow overflowMode
}

// bitField returns the ParseKey of BITFIELD or BITFIELD_RO.
func bitField(readOnly bool) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		ops, err := parseFieldOps(args[1:])
		if err != nil {
			return nil, err
		}
		lastWritten := int64(-1)
		for _, op := range ops {
			if op.action != fieldGet {
				lastWritten = max(lastWritten, op.at+int64(op.width)-1)
			}
		}
		if readOnly && lastWritten >= 0 {
			return nil, errFieldReadOnly
		}
		return func(v *Value, w *Reply) {
			defer v.notifyBits(v.Mark())
			err := v.plain()
			if lastWritten >= 0 { // as in Redis, the string grows even if all writes overflow and fail
				err = v.growToBit(lastWritten)
			}
			if err != nil {
				w.Fail(err)
				return
			}
			w.Array(len(ops))
			for _, op := range ops {
				op.apply(v, w)
			}
		}, nil
	}
}

func parseFieldOps(args [][]byte) (ops []fieldOp, err error) {
	overflow := overflowWrap
	for len(args) > 0 {
		name := strings.ToLower(string(args[0]))
		action, known := fieldActions[name]
		words := 4
		switch {
		case name == "overflow" && len(args) >= 2:
			if overflow, known = overflowModes[strings.ToLower(string(args[1]))]; !known {
				return nil, errFieldOverflow
			}
			args = args[2:]
			continue
		case action == fieldGet:
			words = 3
		}
		if !known || len(args) < words {
			return nil, ErrSyntax
		}
		op := fieldOp{action: action, overflow: overflow}
		if err := op.parse(args[1:words]); err != nil {
			return nil, err
		}
		ops, args = append(ops, op), args[words:]
	}
	return ops, nil
}

// parse reads the type, the offset and, if there is one, the operand.
func (op *fieldOp) parse(args [][]byte) (err error) {
	digits, unsigned := bytes.CutPrefix(args[0], []byte("u"))
	if !unsigned {
		digits, op.signed = bytes.CutPrefix(args[0], []byte("i"))
	}
	width, ok := ParseInt(digits)
	if !ok || !unsigned && !op.signed || width < 1 || width > 64 || unsigned && width == 64 {
		return errFieldType
	}
	op.width = uint8(width)

	if index, ok := bytes.CutPrefix(args[1], []byte("#")); ok {
		op.at, err = parseBitAt(index, width)
	} else {
		op.at, err = parseBitAt(args[1], 1)
	}
	if err == nil && len(args) > 2 {
		if op.operand, ok = ParseInt(args[2]); !ok {
			return ErrInteger
		}
	}
	return err
}

// apply runs the action and writes its reply. The string must include a field that is written.
func (op fieldOp) apply(v *Value, w *Reply) {
	var old int64
	for i := range int64(op.width) {
		old = old<<1 | int64(bitAt(v.bytes, op.at+i))
	}
	if old = op.truncate(old); op.action == fieldGet {
		w.Integer(old)
		return
	}
	n, ok := op.result(old)
	if !ok {
		w.Null()
		return
	}
	for i := range int64(op.width) {
		v.putBit(op.at+i, byte(n>>(int64(op.width)-1-i)&1))
	}
	if op.action == fieldSet {
		w.Integer(old)
	} else {
		w.Integer(n)
	}
}

// truncate returns the number that the field holds after the low bits of n are stored in it.
func (op fieldOp) truncate(n int64) int64 {
	unused := 64 - op.width
	if op.signed {
		return n << unused >> unused
	}
	return int64(uint64(n) << unused >> unused)
}

// result returns the number that SET or INCRBY stores in place of old, or false if the action fails.
func (op fieldOp) result(old int64) (n int64, ok bool) {
	lowest, highest := int64(0), int64(math.MaxInt64)>>(63-min(op.width, 63))
	if op.signed {
		highest = math.MaxInt64 >> (64 - op.width)
		lowest = -highest - 1
	}
	var above, below bool
	switch n = op.operand; {
	case op.action == fieldIncrement:
		n += old
		above = op.operand > 0 && (n < old || n > highest)
		below = op.operand < 0 && (n > old || n < lowest)
	case !op.signed: // Redis reads a negative operand as a large unsigned one
		above = n < 0 || n > highest
	case op.width < 64: // the subtraction overflows for the lowest operands, which Redis also treats as too high
		above, below = highest-n < 0, n < lowest
	}
	switch {
	case !above && !below, op.overflow == overflowWrap:
		return op.truncate(n), true
	case above:
		n = highest
	default:
		n = lowest
	}
	return n, op.overflow == overflowSaturate
}
