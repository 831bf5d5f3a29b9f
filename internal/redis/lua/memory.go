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

// maxHandlers is Lua's limit on a chain of __newindex tables.
const maxHandlers = 100

// assign is t[k] = v. It follows __newindex itself, so that the table which receives the value goes through rawSet.
func assign(L *lua.LState) int {
	target, key, value := L.Get(1), L.Get(2), L.Get(3)
	for range maxHandlers {
		t, ok := target.(*lua.LTable)
		if !ok {
			fail(L, "attempt to index a %s value", target.Type())
		}
		target = lua.LNil
		if t.Metatable != lua.LNil && rawGet(L, t, key) == lua.LNil {
			checkWritable(L, t)
			target = L.GetMetaField(t, "__newindex")
		}
		if target == lua.LNil {
			rawSet(L, t, key, value)
			return 0
		}
		if target.Type() == lua.LTFunction {
			L.Push(target)
			L.Push(t)
			L.Push(key)
			L.Push(value)
			L.Call(3, 0)
			return 0
		}
	}
	fail(L, "loop in settable")
	return 0
}

// rawSet is t[key] = value, without metamethods. It counts the memory of a new key.
func rawSet(L *lua.LState, t *lua.LTable, key, value lua.LValue) {
	r := of(L)
	checkWritable(L, t)
	r.sparse.updateProxy(t, key, value)
	n, _ := key.(lua.LNumber)
	switch stored := storedKey(L, t, key); {
	case t.RawGet(stored) != lua.LNil:
		t.RawSet(stored, value)
	case value == lua.LNil: // the interpreter would grow the array even for nil
	case arrayIndex(float64(n)) > 0:
		addItem(L, t, int(n), value)
	default:
		r.take(L, fieldBytes)
		L.RawSet(t, key, value)
	}
}

// reserve counts the memory of a table that is about to be built, given its numbers of items and fields.
func reserve(L *lua.LState) int {
	of(L).take(L, tableBytes+itemBytes*int(L.Get(1).(lua.LNumber))+fieldBytes*int(L.Get(2).(lua.LNumber)))
	return 0
}

// arrayIndex returns the position of a key in a table's array, or 0 if the array cannot hold the key. The array has a
// slot for every lower position.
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
	length := t.MaxN()
	for i := 1; i <= values; i++ {
		if t.Metatable != lua.LNil { // an item replaces a sparse key of the same constructor
			t.RawSetH(sparseKey(n+i), lua.LNil)
		}
		t.RawSetInt(n+i, L.Get(2+i))
	}
	absorb(L, t, length)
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
