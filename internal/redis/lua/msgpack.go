package lua

import (
	"encoding/binary"
	"math"

	lua "github.com/yuin/gopher-lua"
)

const (
	// maxPackDepth is the nesting at which cmsgpack.pack encodes a table as nil, which also ends cycles.
	maxPackDepth = 16
	// maxUnpackDepth is about the nesting at which Redis runs out of Lua stack.
	maxUnpackDepth = 4000
)

// MessagePack's type bytes. A family with several sizes is named by its smallest member, and each following byte
// doubles the size of the number or length. The fixed forms hold a small length in their low bits.
const (
	mpFixMap   = 0x80
	mpFixArray = 0x90
	mpFixStr   = 0xa0
	mpNil      = 0xc0
	mpFalse    = 0xc2
	mpTrue     = 0xc3
	mpFloat32  = 0xca
	mpFloat64  = 0xcb
	mpUint8    = 0xcc
	mpInt8     = 0xd0
	mpStr8     = 0xd9
	mpArray16  = 0xdc
	mpMap16    = 0xde
	mpNegative = 0xe0 // from here on, the byte is itself a negative integer
)

var msgpackValues = map[string]lua.LValue{"_NAME": lua.LString("cmsgpack"), "_VERSION": lua.LString("lua-cmsgpack 0.4.0")}

// msgpackLib is Redis's cmsgpack. Like that library, it supports neither the binary nor the extension types.
var msgpackLib = map[string]lua.LGFunction{
	"pack": func(L *lua.LState) int {
		if L.GetTop() == 0 {
			badArgument(L, 0, "MessagePack pack needs input.")
		}
		p := packer{L: L}
		for i := 1; i <= L.GetTop(); i++ {
			p.value(L.Get(i), 0)
		}
		L.Push(lua.LString(p.out))
		return 1
	},
	"unpack":     func(L *lua.LState) int { return unpackValues(L, 0, 0) },
	"unpack_one": func(L *lua.LState) int { return unpackValues(L, 1, intOr(L, 2, 0)) },
	"unpack_limit": func(L *lua.LState) int {
		limit := intArg(L, 2)
		return unpackValues(L, limit, intOr(L, 3, 0))
	},
}

// packer encodes values as MessagePack.
type packer struct {
	L   *lua.LState
	out []byte
}

// header appends a type byte and the low bytes of n, most significant first.
func (p *packer) header(kind byte, n uint64, size int) {
	of(p.L).take(p.L, 2*(1+size))
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], n)
	p.out = append(append(p.out, kind), b[8-size:]...)
}

// sized appends n in the smallest member of a family that has room for significant. The first member has size bytes.
func (p *packer) sized(kind byte, size int, n, significant uint64) {
	for ; size < 8 && significant>>(8*size) != 0; size *= 2 {
		kind++
	}
	p.header(kind, n, size)
}

func (p *packer) value(v lua.LValue, depth int) {
	of(p.L).work(p.L, 1)
	switch v := v.(type) {
	case lua.LString:
		if n := uint64(len(v)); n < 32 {
			p.header(mpFixStr|byte(n), 0, 0)
		} else {
			p.sized(mpStr8, 1, n, n)
		}
		of(p.L).take(p.L, 2*len(v))
		p.out = append(p.out, v...)
	case lua.LNumber:
		p.number(float64(v))
	case lua.LBool:
		if v {
			p.header(mpTrue, 0, 0)
		} else {
			p.header(mpFalse, 0, 0)
		}
	case *lua.LTable:
		if depth < maxPackDepth {
			p.table(v, depth+1)
		} else {
			p.header(mpNil, 0, 0)
		}
	default:
		p.header(mpNil, 0, 0)
	}
}

func (p *packer) number(f float64) {
	n := whole(f)
	switch integer := float64(n) == f; {
	case integer && n >= -32 && n < 128:
		p.header(byte(n), 0, 0)
	case integer && n > 0:
		p.sized(mpUint8, 1, uint64(n), uint64(n))
	case integer:
		p.sized(mpInt8, 1, uint64(n), uint64(^n)<<1)
	case float64(float32(f)) == f:
		p.header(mpFloat32, uint64(math.Float32bits(float32(f))), 4)
	default:
		p.header(mpFloat64, math.Float64bits(f), 8)
	}
}

// table encodes a table as an array if its keys are exactly 1 to n, and as a map otherwise.
func (p *packer) table(t *lua.LTable, depth int) {
	n, highest, isArray := 0, 0, true
	for key, _ := after(p.L, t, lua.LNil); key != lua.LNil; key, _ = after(p.L, t, key) {
		i, _ := key.(lua.LNumber)
		isArray = isArray && i >= 1 && i == lua.LNumber(whole(float64(i)))
		n, highest = n+1, max(highest, wholeInt(float64(i)))
	}
	of(p.L).work(p.L, n)
	if isArray && highest == n {
		p.length(mpFixArray, mpArray16, n)
		for i := range n {
			p.value(t.RawGet(lua.LNumber(i+1)), depth)
		}
		return
	}
	p.length(mpFixMap, mpMap16, n)
	for key, v := after(p.L, t, lua.LNil); key != lua.LNil; key, v = after(p.L, t, key) {
		p.value(key, depth)
		p.value(v, depth)
	}
}

// length starts an array or a map.
func (p *packer) length(fixed, family byte, n int) {
	if n < 16 {
		p.header(fixed|byte(n), 0, 0)
	} else {
		p.sized(family, 2, uint64(n), uint64(n))
	}
}

// unpackValues decodes at most limit values of the first argument, starting at an offset. It returns the next offset,
// or -1 at the end of the input, and then the values. If limit and offset are both 0, it returns all values and no
// offset.
func unpackValues(L *lua.LState, limit, offset int) int {
	input := stringArg(L, 1)
	switch {
	case offset < 0 || limit < 0: // Redis reports the length of the input as the limit
		fail(L, "Invalid request to unpack with offset of %d and limit of %d.", offset, len(input))
	case offset > len(input):
		fail(L, "Start offset %d greater than input length %d.", offset, len(input))
	}
	all := limit == 0 && offset == 0
	u := unpacker{L: L, rest: input[offset:]}
	L.SetTop(1)
	for n := 0; u.rest != "" && (all || n < limit); n++ {
		if L.GetTop() >= maxResults {
			fail(L, "stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)")
		}
		L.Push(u.value(0))
	}
	switch {
	case all:
		return L.GetTop() - 1
	case u.rest == "":
		L.Replace(1, lua.LNumber(-1))
	default:
		L.Replace(1, lua.LNumber(len(input)-len(u.rest)))
	}
	return L.GetTop()
}

// unpacker decodes MessagePack. It allocates only for elements that it has read, whatever length the input declares.
type unpacker struct {
	L    *lua.LState
	rest string
}

func (u *unpacker) bytes(n uint64) string {
	if n > uint64(len(u.rest)) {
		fail(u.L, "Missing bytes in input.")
	}
	s := u.rest[:n]
	u.rest = u.rest[n:]
	return s
}

func (u *unpacker) uint(size uint64) (n uint64) {
	for _, c := range []byte(u.bytes(size)) {
		n = n<<8 | uint64(c)
	}
	return n
}

func (u *unpacker) value(depth int) lua.LValue {
	of(u.L).work(u.L, 1)
	switch kind := u.bytes(1)[0]; {
	case kind < mpFixMap || kind >= mpNegative:
		return lua.LNumber(int8(kind))
	case kind < mpFixArray:
		return u.fields(uint64(kind-mpFixMap), depth+1)
	case kind < mpFixStr:
		return u.items(uint64(kind-mpFixArray), depth+1)
	case kind < mpNil:
		return lua.LString(u.bytes(uint64(kind - mpFixStr)))
	case kind == mpNil:
		return lua.LNil
	case kind == mpFalse || kind == mpTrue:
		return lua.LBool(kind == mpTrue)
	case kind == mpFloat32:
		return lua.LNumber(math.Float32frombits(uint32(u.uint(4))))
	case kind == mpFloat64:
		return lua.LNumber(math.Float64frombits(u.uint(8)))
	case kind >= mpUint8 && kind < mpInt8: // as in Redis, numbers from 2^63 on become negative
		return lua.LNumber(int64(u.uint(1 << (kind - mpUint8))))
	case kind >= mpInt8 && kind < mpInt8+4:
		size := uint64(1) << (kind - mpInt8)
		return lua.LNumber(int64(u.uint(size)) << (64 - 8*size) >> (64 - 8*size))
	case kind >= mpMap16:
		return u.fields(u.uint(2<<(kind-mpMap16)), depth+1)
	case kind >= mpArray16:
		return u.items(u.uint(2<<(kind-mpArray16)), depth+1)
	case kind >= mpStr8:
		return lua.LString(u.bytes(u.uint(1 << (kind - mpStr8))))
	}
	fail(u.L, "Bad data format in input.")
	return nil
}

func (u *unpacker) table(depth int) *lua.LTable {
	if depth > maxUnpackDepth {
		fail(u.L, "stack overflow (the input is nested too deeply)")
	}
	of(u.L).take(u.L, tableBytes)
	return u.L.CreateTable(0, 1)
}

func (u *unpacker) items(n uint64, depth int) lua.LValue {
	t := u.table(depth)
	for i := range n {
		of(u.L).take(u.L, itemBytes)
		if v := u.value(depth); v != lua.LNil {
			t.RawSetInt(int(i+1), v)
		}
	}
	return t
}

func (u *unpacker) fields(n uint64, depth int) lua.LValue {
	t := u.table(depth)
	for range n {
		key := u.value(depth)
		v := u.value(depth)
		if f, ok := key.(lua.LNumber); ok && math.IsNaN(float64(f)) {
			u.L.Error(lua.LString("table index is NaN"), 0)
		} else if key == lua.LNil {
			u.L.Error(lua.LString("table index is nil"), 0)
		}
		rawSet(u.L, t, key, v)
	}
	return t
}
