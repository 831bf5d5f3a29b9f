package lua

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// Bytes that values of the interpreter take, at most.
const (
	tableBytes    = 600 // an empty table, with the maps that it gets sooner or later
	itemBytes     = 48  // of a list, which grows by doubling
	fieldBytes    = 200 // with its key, in three maps and lists
	functionBytes = 100
	capturedBytes = 64 // a variable of a function outside
)

// concat joins strings and numbers. It goes from right to left, which metamethods can tell.
func concat(L *lua.LState) int {
	last := L.GetTop()
	result := L.Get(last)
	for i := last - 1; i > 0; {
		tail, ok := str(result)
		from, size := i+1, len(tail)
		for ; ok && from > 1; from-- {
			s, joins := str(L.Get(from - 1))
			if !joins {
				break
			}
			size += len(s)
		}
		if from > i {
			result = concatOther(L, L.Get(i), result)
			i--
			continue
		}
		of(L).take(L, size)
		var b strings.Builder
		b.Grow(size)
		for n := from; n <= i; n++ {
			s, _ := str(L.Get(n))
			b.WriteString(s)
		}
		b.WriteString(tail)
		result, i = lua.LString(b.String()), from-1
	}
	L.Push(result)
	return 1
}

func concatOther(L *lua.LState, a, b lua.LValue) lua.LValue {
	if result, ok := metamethod(L, "__concat", a, b); ok {
		return result
	}
	if _, ok := str(a); ok {
		a = b
	}
	fail(L, "attempt to concatenate a %s value", a.Type())
	return nil
}

// metamethod calls what one of two tables has for an event.
func metamethod(L *lua.LState, event string, a, b lua.LValue) (result lua.LValue, ok bool) {
	for _, v := range []lua.LValue{a, b} {
		if _, ok := v.(*lua.LTable); !ok {
			continue
		}
		if f := L.GetMetaField(v, event); f != lua.LNil {
			L.Push(f)
			L.Push(a)
			L.Push(b)
			L.Call(2, 1)
			result = L.Get(-1)
			L.Pop(1)
			return result, true
		}
	}
	return nil, false
}

// assign is t[k] = v.
func assign(L *lua.LState) int {
	t, ok := L.Get(1).(*lua.LTable)
	if !ok {
		return wrong("index")(L)
	}
	key, value := L.Get(2), L.Get(3)
	if grow(L, t, key, value) || t.Metatable != lua.LNil {
		L.SetTable(t, key, value)
	}
	return 0
}

// grow counts the memory of a write to a table. It returns false if there is nothing to write: nil, where nothing is.
func grow(L *lua.LState, t *lua.LTable, key, value lua.LValue) bool {
	r := of(L)
	if _, ok := r.machine.fixed[t]; ok {
		fail(L, "Attempt to modify a readonly table")
	}
	if t.RawGet(key) != lua.LNil {
		return true
	}
	if value == lua.LNil {
		return false
	}
	if n, _ := key.(lua.LNumber); arrayIndex(float64(n)) > 0 {
		r.take(L, itemBytes*max(1, int(n)-t.MaxN()))
	} else {
		r.take(L, fieldBytes)
	}
	return true
}

// reserve counts the memory of a table that is about to be built, given its numbers of items and fields.
func reserve(L *lua.LState) int {
	of(L).take(L, tableBytes+itemBytes*int(L.Get(1).(lua.LNumber))+fieldBytes*int(L.Get(2).(lua.LNumber)))
	return 0
}

// index counts the memory that a computed key of a table constructor may need, and returns the key.
func index(L *lua.LState) int {
	n, _ := L.Get(1).(lua.LNumber)
	of(L).take(L, itemBytes*arrayIndex(float64(n)))
	return 1
}

// arrayIndex returns the position of a key in a table's array, or 0 if the key is stored in a map. The array has a slot
// for every lower position.
func arrayIndex(key float64) int {
	if key >= 1 && key < float64(lua.MaxArrayIndex) && key == float64(int(key)) {
		return int(key)
	}
	return 0
}

// extend takes a table, its number of items n, and values. It stores the values from index n+1 on, and returns the
// table.
func extend(L *lua.LState) int {
	t, n, values := L.Get(1).(*lua.LTable), int(L.Get(2).(lua.LNumber)), L.GetTop()-2
	of(L).take(L, itemBytes*values)
	for i := 1; i <= values; i++ {
		t.RawSetInt(n+i, L.Get(2+i))
	}
	L.Push(t)
	return 1
}

// closure counts the memory of a function.
func closure(L *lua.LState) int {
	of(L).take(L, functionBytes+capturedBytes*int(L.Get(1).(*lua.LFunction).Proto.NumUpvalues))
	return 1
}

// limit turns the numbers of a for statement into some.
func limit(L *lua.LState) int {
	f, ok := number(L.Get(1))
	if !ok {
		what := []string{"initial value", "limit", "step"}[int(L.Get(2).(lua.LNumber))-1]
		fail(L, "'for' %s must be a number", what)
	}
	L.Push(lua.LNumber(f))
	return 1
}
