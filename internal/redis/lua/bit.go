package lua

import (
	"fmt"
	"math"
	"math/bits"

	lua "github.com/yuin/gopher-lua"
)

// bitLib is LuaJIT's: on 32 bits, with signed results.
var bitLib = map[string]lua.LGFunction{
	"tobit": func(L *lua.LState) int { return pushBits(L, bitsArg(L, 1)) },
	"bnot":  func(L *lua.LState) int { return pushBits(L, ^bitsArg(L, 1)) },
	"bswap": func(L *lua.LState) int { return pushBits(L, bits.ReverseBytes32(bitsArg(L, 1))) },
	"band":  fold(func(a, b uint32) uint32 { return a & b }),
	"bor":   fold(func(a, b uint32) uint32 { return a | b }),
	"bxor":  fold(func(a, b uint32) uint32 { return a ^ b }),

	"lshift":  shift(func(a uint32, n int) uint32 { return a << n }),
	"rshift":  shift(func(a uint32, n int) uint32 { return a >> n }),
	"arshift": shift(func(a uint32, n int) uint32 { return uint32(int32(a) >> n) }),
	"rol":     shift(bits.RotateLeft32),
	"ror":     shift(func(a uint32, n int) uint32 { return bits.RotateLeft32(a, -n) }),
	"tohex": func(L *lua.LState) int {
		v, digits, verb := bitsArg(L, 1), 8, "%08x"
		if L.GetTop() > 1 {
			digits = int(int32(bitsArg(L, 2)))
		}
		if digits < 0 {
			digits, verb = -digits, "%08X"
		}
		L.Push(lua.LString(fmt.Sprintf(verb, v)[8-min(max(digits, 0), 8):])) // -digits of the least integer is negative
		return 1
	},
}

// bitsArg is the lowest 32 bits of a number.
func bitsArg(L *lua.LState, n int) uint32 {
	return uint32(int64(math.Mod(math.RoundToEven(numberArg(L, n)), 1<<32)))
}

func pushBits(L *lua.LState, v uint32) int {
	L.Push(lua.LNumber(int32(v)))
	return 1
}

func fold(f func(a, b uint32) uint32) lua.LGFunction {
	return func(L *lua.LState) int {
		v := bitsArg(L, 1)
		for i := 2; i <= L.GetTop(); i++ {
			v = f(v, bitsArg(L, i))
		}
		return pushBits(L, v)
	}
}

func shift(f func(a uint32, n int) uint32) lua.LGFunction {
	return func(L *lua.LState) int { return pushBits(L, f(bitsArg(L, 1), int(bitsArg(L, 2)&31))) }
}
