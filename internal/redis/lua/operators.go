package lua

import (
	"math"

	lua "github.com/yuin/gopher-lua"
)

var arithmetic = map[string]func(a, b float64) float64{
	"__add": func(a, b float64) float64 { return a + b },
	"__sub": func(a, b float64) float64 { return a - b },
	"__mul": func(a, b float64) float64 { return a * b },
	"__div": func(a, b float64) float64 { return a / b },
	"__mod": func(a, b float64) float64 { return a - math.Floor(a/b)*b },
	"__pow": math.Pow,
	"__unm": func(a, _ float64) float64 { return -a },
}

// operators says what operators do with values that are neither two numbers nor tables. Strings count as the numbers
// that they read as, where the interpreter would take "010" for 8. The rest are errors, in Lua's words.
func (m *machine) operators(strings *lua.LTable) {
	L := m.state
	functions := map[string]*lua.LFunction{
		"__call":  L.NewFunction(wrong("call")),
		"__index": L.NewFunction(wrong("index")),
		"__len":   L.NewFunction(wrong("get length of")),
		"__lt":    L.NewFunction(incomparable),
		"__le":    L.NewFunction(incomparable),
	}
	for event, compute := range arithmetic {
		functions[event] = L.NewFunction(func(L *lua.LState) int { return arith(L, event, compute) })
	}
	for _, v := range []lua.LValue{lua.LString(""), lua.LNumber(0), lua.LNil, lua.LFalse, functions["__call"]} {
		meta := m.table()
		for event, f := range functions {
			meta.RawSetString(event, f)
		}
		if v.Type() == lua.LTString {
			meta.RawSetString("__index", strings)
		}
		L.SetMetatable(v, meta)
	}
}

func arith(L *lua.LState, event string, compute func(a, b float64) float64) int {
	a, b := L.Get(1), L.Get(2)
	if event == "__unm" {
		b = a
	}
	x, ok := number(a)
	y, also := number(b)
	if ok && also {
		L.Push(lua.LNumber(compute(x, y)))
		return 1
	}
	if result, ok := metamethod(L, event, a, b); ok {
		L.Push(result)
		return 1
	}
	if ok {
		a = b
	}
	fail(L, "attempt to perform arithmetic on a %s value", a.Type())
	return 0
}

// wrong returns the function for what cannot be done with a value.
func wrong(verb string) lua.LGFunction {
	return func(L *lua.LState) int {
		fail(L, "attempt to %s a %s value", verb, L.Get(1).Type())
		return 0
	}
}

func incomparable(L *lua.LState) int {
	fail(L, "attempt to compare two %s values", L.Get(1).Type())
	return 0
}
