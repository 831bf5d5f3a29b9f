package redis

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// This file has the commands that read and write single bits and ranges of bits. Bit 0 of a string is the most
// significant bit of its first byte.

const (
	errBitAt       Error = "ERR bit offset is not an integer or out of range"
	errBitTooFar   Error = errBitAt + ValueLimitHint
	errBit         Error = "ERR bit is not an integer or out of range"
	errBitArgument Error = "ERR The bit argument must be 1 or 0."

	// maxBits is the number of bits that Redis can address. Reads accept such offsets, but writes are also bounded by
	// the ring's value size limit.
	maxBits = 1 << 32
)

var bitCommands = []Command{
	{
		Name: "setbit", Syntax: "key offset value", Arity: 4, Flags: Write | DenyOOM, Keys: oneKey, Group: "bitmap", Since: "2.2.0",
		ParseKey: setBit,
	},
	{
		Name: "getbit", Syntax: "key offset", Arity: 3, Flags: ReadOnly | Fast, Keys: oneKey, Group: "bitmap", Since: "2.2.0",
		ParseKey: getBit,
	},
	{
		Name: "bitcount", Syntax: "key [start end [BYTE | BIT]]", Arity: -2, Flags: ReadOnly, Keys: oneKey, Group: "bitmap", Since: "2.6.0",
		ParseKey: bitCount,
	},
	{
		Name: "bitpos", Syntax: "key bit [start [end [BYTE | BIT]]]", Arity: -3, Flags: ReadOnly, Keys: oneKey, Group: "bitmap", Since: "2.8.7",
		ParseKey: bitPos,
	},
	{
		Name: "bitop", Syntax: "AND|OR|XOR|NOT destkey key [key ...]", Arity: -4, Flags: Write | DenyOOM, Keys: KeySpec{2, -1, 1},
		Group: "bitmap", Since: "2.6.0", Differs: NotAtomicAcrossTags,
		ParseTxn: bitOp, stores: true,
	},
	{
		Name: "bitfield", Arity: -2, Flags: Write | DenyOOM, Keys: oneKey, Group: "bitmap", Since: "3.2.0",
		Syntax:   "key [GET encoding offset | SET encoding offset value | INCRBY encoding offset increment | OVERFLOW WRAP|SAT|FAIL ...]",
		ParseKey: bitField(false),
	},
	{
		Name: "bitfield_ro", Syntax: "key [GET encoding offset ...]", Arity: -2, Flags: ReadOnly | Fast, Keys: oneKey, Group: "bitmap", Since: "6.0.0",
		ParseKey: bitField(true),
	},
}

// parseBitAt parses an offset that counts units of the given number of bits, and returns it in bits.
func parseBitAt(arg []byte, unit int64) (int64, error) {
	at, ok := ParseInt(arg)
	if !ok || at < 0 || at > (maxBits-1)/unit {
		return 0, errBitAt
	}
	return at * unit, nil
}

// bitAt returns one bit. A string counts as padded with zeros.
func bitAt(b []byte, at int64) byte {
	if at/8 >= int64(len(b)) {
		return 0
	}
	return b[at/8] >> (7 - at%8) & 1
}

// growToBit pads the string so that it includes a bit. It changes nothing if it returns an error.
func (v *Value) growToBit(at int64) error {
	if err := v.plain(); err != nil {
		return err
	}
	if at/8 >= int64(v.backing.Sizes.Most) {
		return errBitTooFar
	}
	if size := int(at/8 + 1); size > len(v.bytes) {
		_, err := v.extend(size)
		return err
	}
	return nil
}

// putBit writes a bit that the string includes. As in Redis, writing the bit's current value is not a modification, so
// it does not abort the transactions that watch the key.
func (v *Value) putBit(at int64, bit byte) {
	if bitAt(v.bytes, at) == bit {
		return
	}
	if b, err := v.extend(0); err == nil { // otherwise Value.Err fails the command
		b[at/8] ^= 0x80 >> (at % 8)
	}
}

func setBit(args [][]byte) (Change, error) {
	at, err := parseBitAt(args[1], 1)
	if err != nil {
		return nil, err
	}
	bit, ok := ParseInt(args[2])
	if !ok || bit&^1 != 0 {
		return nil, errBit
	}
	return func(v *Value, w *Reply) {
		defer v.notifyBits(v.Mark())
		if err := v.growToBit(at); err != nil {
			w.Fail(err)
			return
		}
		w.Integer(int64(bitAt(v.bytes, at)))
		v.putBit(at, byte(bit))
	}, nil
}

func getBit(args [][]byte) (Change, error) {
	at, err := parseBitAt(args[1], 1)
	if err != nil {
		return nil, err
	}
	return func(v *Value, w *Reply) {
		if err := v.plain(); err != nil {
			w.Fail(err)
			return
		}
		w.Integer(int64(bitAt(v.bytes, at)))
	}, nil
}

// bitRange is the range argument of BITCOUNT and BITPOS. Both ends are inclusive, and negative ones count from the end
// of the string.
type bitRange struct {
	start, end int64
	unit       int64 // 8 for BYTE, 1 for BIT
}

var wholeString = bitRange{start: 0, end: -1, unit: 8}

func (r *bitRange) parseUnit(arg []byte) error {
	switch {
	case bytes.EqualFold(arg, []byte("bit")):
		r.unit = 1
	case !bytes.EqualFold(arg, []byte("byte")):
		return ErrSyntax
	}
	return nil
}

// in returns the offsets of the range's first and last bit in a string. The range is empty if first > last.
func (r bitRange) in(b []byte) (first, last int64) {
	n := 8 * int64(len(b)) / r.unit
	start, end := r.start, r.end
	if start < 0 {
		start = max(start+n, 0)
	}
	if end < 0 {
		end = max(end+n, 0)
	}
	return min(start, n) * r.unit, (min(end, n-1)+1)*r.unit - 1
}

func parseCountRange(args [][]byte) (bitRange, error) {
	r := wholeString
	if len(args) == 0 {
		return r, nil
	}
	if len(args) == 1 || len(args) > 3 {
		return r, ErrSyntax
	}
	var startOK, endOK bool
	r.start, startOK = ParseInt(args[0])
	r.end, endOK = ParseInt(args[1])
	switch {
	case !startOK || !endOK:
		return r, ErrInteger
	case r.start < 0 && r.start > r.end: // empty, even if both ends precede the string and would be moved to its start
		return bitRange{start: 1, end: 0, unit: 8}, nil
	case len(args) == 3:
		err := r.parseUnit(args[2])
		return r, err
	}
	return r, nil
}

// bitCount parses BITCOUNT. Redis 7.0 checks the range only if the key holds a string.
func bitCount(args [][]byte) (Change, error) {
	r, invalid := parseCountRange(args[1:])
	return func(v *Value, w *Reply) {
		switch err := v.plain(); {
		case err != nil:
			w.Fail(err)
		case v.found && invalid != nil:
			w.Fail(invalid)
		default:
			first, last := r.in(v.bytes)
			w.Integer(countOnes(v.bytes, first, last))
		}
	}, nil
}

// countOnes counts the set bits between two inclusive offsets.
func countOnes(b []byte, first, last int64) int64 {
	if first > last {
		return 0
	}
	b = b[first/8 : last/8+1]
	n := -bits.OnesCount8(b[0]&^(0xff>>(first%8))) - bits.OnesCount8(b[len(b)-1]&(0x7f>>(last%8)))
	for ; len(b) >= 8; b = b[8:] {
		n += bits.OnesCount64(binary.LittleEndian.Uint64(b))
	}
	for _, c := range b {
		n += bits.OnesCount8(c)
	}
	return int64(n)
}

func parsePosRange(args [][]byte) (r bitRange, err error) {
	r, ok := wholeString, true
	if len(args) > 3 {
		return r, ErrSyntax
	}
	if len(args) > 0 {
		r.start, ok = ParseInt(args[0])
	}
	if ok && len(args) > 2 {
		err = r.parseUnit(args[2])
	}
	if ok && err == nil && len(args) > 1 {
		r.end, ok = ParseInt(args[1])
	}
	if !ok {
		err = ErrInteger
	}
	return r, err
}

// bitPos parses BITPOS. Redis 7.0 checks the range only if the key holds a string.
func bitPos(args [][]byte) (Change, error) {
	bit, ok := ParseInt(args[1])
	switch {
	case !ok:
		return nil, ErrInteger
	case bit&^1 != 0:
		return nil, errBitArgument
	}
	r, invalid := parsePosRange(args[2:])
	padded := len(args) < 4 // without an end, the search continues into the zeros after the string
	return func(v *Value, w *Reply) {
		switch err := v.plain(); {
		case err != nil:
			w.Fail(err)
		case !v.found && bit == 0:
			w.Integer(0)
		case v.found && invalid != nil:
			w.Fail(invalid)
		default:
			first, last := r.in(v.bytes)
			if padded && first <= last {
				last++
			}
			w.Integer(findBit(v.bytes, byte(bit), first, last))
		}
	}, nil
}

// findBit returns the offset of the first bit with the given value between two inclusive offsets, or -1.
func findBit(b []byte, bit byte, first, last int64) int64 {
	without := uint64(bit) - 1 // 64 bits that all have the other value
	for at := first; at <= last; {
		switch {
		case at%8 == 0 && at/8+8 <= int64(len(b)) && binary.LittleEndian.Uint64(b[at/8:]) == without:
			at += 64
		case bitAt(b, at) == bit:
			return at
		default:
			at++
		}
	}
	return -1
}
