package lua

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// stringLib works on bytes, as Lua does.
var stringLib = map[string]lua.LGFunction{
	"len": func(L *lua.LState) int { L.Push(lua.LNumber(len(stringArg(L, 1)))); return 1 },
	"sub": func(L *lua.LState) int {
		s := stringArg(L, 1)
		from, to := span(len(s), intArg(L, 2), intOr(L, 3, -1))
		L.Push(lua.LString(s[from:to]))
		return 1
	},
	"byte": func(L *lua.LState) int {
		s := stringArg(L, 1)
		first := intOr(L, 2, 1)
		from, to := span(len(s), first, intOr(L, 3, first))
		if to-from >= 8000 {
			fail(L, "string slice too long")
		}
		for i := from; i < to; i++ {
			L.Push(lua.LNumber(s[i]))
		}
		return to - from
	},
	"char": func(L *lua.LState) int {
		b := make([]byte, L.GetTop())
		for i := range b {
			c := intArg(L, i+1)
			if b[i] = byte(c); int(b[i]) != c {
				badArgument(L, i+1, "invalid value")
			}
		}
		return pushed(L, string(b))
	},
	"rep": func(L *lua.LState) int {
		s, n := stringArg(L, 1), max(intArg(L, 2), 0)
		r := of(L)
		if len(s) > 0 && n > r.bytes/len(s) {
			n = r.bytes/len(s) + 1 // too many all the same, and their product is no more than an int
		}
		r.take(L, len(s)*n)
		L.Push(lua.LString(strings.Repeat(s, n)))
		return 1
	},
	"reverse": changed(func(from, to []byte) {
		for i, c := range from {
			to[len(to)-1-i] = c
		}
	}),
	"lower": changed(func(from, to []byte) {
		for i, c := range from {
			if 'A' <= c && c <= 'Z' {
				c += 'a' - 'A'
			}
			to[i] = c
		}
	}),
	"upper": changed(func(from, to []byte) {
		for i, c := range from {
			if 'a' <= c && c <= 'z' {
				c -= 'a' - 'A'
			}
			to[i] = c
		}
	}),
	"dump":   func(L *lua.LState) int { fail(L, "unable to dump given function"); return 0 },
	"format": formatted,
	"find":   func(L *lua.LState) int { return find(L, true) },
	"match":  func(L *lua.LState) int { return find(L, false) },
	"gmatch": matches, "gfind": matches,
	"gsub": replaced,
}

// span turns positions of Lua, which count from 1, or back from -1, and both belong to it, into a slice's.
func span(length, first, last int) (from, to int) {
	if first < 0 {
		first = max(first+length+1, 1)
	}
	if last < 0 {
		last += length + 1
	}
	from, to = max(first, 1)-1, min(last, length)
	if from >= to {
		return 0, 0
	}
	return from, to
}

// pushed returns a new string from a function.
func pushed(L *lua.LState, s string) int {
	of(L).take(L, len(s))
	L.Push(lua.LString(s))
	return 1
}

// changed makes a function that writes a string of the same length.
func changed(change func(from, to []byte)) lua.LGFunction {
	return func(L *lua.LState) int {
		s := stringArg(L, 1)
		of(L).take(L, 3*len(s))
		to := make([]byte, len(s))
		change([]byte(s), to)
		L.Push(lua.LString(to))
		return 1
	}
}
