package lua

import (
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

var baseValues = map[string]lua.LValue{"_VERSION": lua.LString("Lua 5.1")}

// errorCopies is how often a message is copied while it is raised.
const errorCopies = 2

var baseLib = map[string]lua.LGFunction{
	"assert": func(L *lua.LState) int {
		if lua.LVIsFalse(anyArg(L, 1)) {
			message := "assertion failed!"
			if L.Get(2) != lua.LNil {
				message = stringArg(L, 2)
			}
			of(L).take(L, errorCopies*len(message))
			fail(L, "%s", message)
		}
		return L.GetTop()
	},
	"collectgarbage": func(L *lua.LState) int { L.Push(lua.LNumber(0)); return 1 }, // there is nothing to do
	"error": func(L *lua.LState) int {
		level := intOr(L, 2, 1)
		message, ok := L.Get(1).(lua.LString)
		of(L).take(L, errorCopies*len(message))
		if ok && level > 0 {
			message = lua.LString(where(L, level)) + message
		}
		if ok {
			L.Error(message, 0)
		}
		L.Error(L.Get(1), 0)
		return 0
	},
	"getmetatable": func(L *lua.LState) int {
		switch anyArg(L, 1).Type() {
		case lua.LTTable, lua.LTString:
			L.Push(getMetatable(L, L.Get(1)))
		default:
			L.Push(lua.LNil)
		}
		return 1
	},
	"ipairs": func(L *lua.LState) int {
		t := tableArg(L, 1)
		L.Push(L.NewFunction(nextItem))
		L.Push(t)
		L.Push(lua.LNumber(0))
		return 3
	},
	"loadstring": loadstring,
	"next":       next,
	"pairs": func(L *lua.LState) int {
		t := tableArg(L, 1)
		L.Push(L.NewFunction(next))
		L.Push(t)
		L.Push(lua.LNil)
		return 3
	},
	"pcall":    func(L *lua.LState) int { anyArg(L, 1); return protected(L, L.GetTop()-1, nil) },
	"rawequal": func(L *lua.LState) int { L.Push(lua.LBool(L.RawEqual(anyArg(L, 1), anyArg(L, 2)))); return 1 },
	"rawget":   func(L *lua.LState) int { L.Push(rawGet(L, tableArg(L, 1), anyArg(L, 2))); return 1 },
	"rawset": func(L *lua.LState) int {
		rawSet(L, tableArg(L, 1), anyArg(L, 2), anyArg(L, 3))
		L.SetTop(1)
		return 1
	},
	"select": func(L *lua.LState) int {
		if L.Get(1) == lua.LString("#") {
			L.Push(lua.LNumber(L.GetTop() - 1))
			return 1
		}
		n, top := intArg(L, 1), L.GetTop()
		if n < 0 {
			n += top
		}
		if n < 1 {
			badArgument(L, 1, "index out of range")
		}
		return max(0, top-n)
	},
	"setmetatable": func(L *lua.LState) int {
		t, meta := tableArg(L, 1), L.Get(2)
		if meta.Type() != lua.LTTable && (meta != lua.LNil || L.GetTop() < 2) {
			badArgument(L, 2, "nil or table expected")
		}
		if _, ok := of(L).machine.fixed[t]; ok {
			return readOnly(L)
		}
		if L.GetMetaField(t, "__metatable") != lua.LNil {
			fail(L, "cannot change a protected metatable")
		}
		setMetatable(L, t, meta)
		L.SetTop(1)
		return 1
	},
	"tonumber": toNumber,
	"tostring": func(L *lua.LState) int { L.Push(lua.LString(toString(L, anyArg(L, 1)))); return 1 },
	"type":     func(L *lua.LState) int { L.Push(lua.LString(anyArg(L, 1).Type().String())); return 1 },
	"unpack": func(L *lua.LState) int {
		t := tableArg(L, 1)
		from := intOr(L, 2, 1)
		to := intOr(L, 3, t.Len())
		if from > to {
			return 0
		}
		if to-from < 0 || to-from >= maxResults-L.GetTop() {
			fail(L, "too many results to unpack")
		}
		of(L).work(L, to-from)
		for i := from; i <= to; i++ {
			L.Push(rawGet(L, t, lua.LNumber(i)))
		}
		return to - from + 1
	},
	"xpcall": func(L *lua.LState) int {
		handler := anyArg(L, 2)
		L.SetTop(1)
		return protected(L, 0, handler)
	},
}

func nextItem(L *lua.LState) int {
	i := intArg(L, 2) + 1
	v := rawGet(L, tableArg(L, 1), lua.LNumber(i))
	if v == lua.LNil {
		L.Push(lua.LNil)
		return 1
	}
	L.Push(lua.LNumber(i))
	L.Push(v)
	return 2
}

func next(L *lua.LState) int {
	t := tableArg(L, 1)
	if t == L.Env {
		t = of(L).machine.globals
	}
	key, value := after(L, t, L.Get(2))
	L.Push(key)
	if key == lua.LNil {
		return 1
	}
	L.Push(value)
	return 2
}

// slotsPerStep is how many empty slots of a table's array count as one step.
const slotsPerStep = 16

// after is t.Next, and counts the empty slots between two integer keys as steps. It cannot see those at the end of the
// array, so only the deadline limits them.
func after(L *lua.LState, t *lua.LTable, previous lua.LValue) (key, value lua.LValue) {
	key, value = t.Next(storedKey(L, t, previous))
	from, _ := previous.(lua.LNumber)
	to, _ := key.(lua.LNumber)
	skipped := 0
	if from >= 0 && to > from && to < lua.LNumber(lua.MaxArrayIndex) && t.RawGetInt(int(to)) != lua.LNil {
		skipped = int(to - from)
	}
	of(L).work(L, skipped/slotsPerStep)
	return scriptKey(key), value
}

func toString(L *lua.LState, v lua.LValue) string {
	if s, ok := str(v); ok {
		return s
	}
	if t, ok := v.(*lua.LTable); ok {
		if f := L.GetMetaField(t, "__tostring"); f != lua.LNil {
			L.Push(f)
			L.Push(t)
			L.Call(1, 1)
			s, ok := str(L.Get(-1))
			L.Pop(1)
			if !ok {
				fail(L, "'tostring' must return a string to 'print'")
			}
			return s
		}
	}
	if v == null {
		return "userdata: (nil)"
	}
	return v.String()
}

func toNumber(L *lua.LState) int {
	base := intOr(L, 2, 10)
	result := lua.LValue(lua.LNil)
	if base == 10 {
		if f, ok := number(anyArg(L, 1)); ok {
			result = lua.LNumber(f)
		}
	} else {
		digits := strings.ToLower(strings.Trim(stringArg(L, 1), space))
		if base < 2 || base > 36 {
			badArgument(L, 2, "base out of range")
		}
		if base == 16 {
			digits = strings.TrimPrefix(digits, "0x")
		}
		if n, err := strconv.ParseUint(digits, base, 64); err == nil {
			result = lua.LNumber(n)
		}
	}
	L.Push(result)
	return 1
}
