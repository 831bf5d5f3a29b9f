package lua

import (
	"math/bits"
	"sort"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

var tableLib = map[string]lua.LGFunction{
	"getn": func(L *lua.LState) int { L.Push(lua.LNumber(tableArg(L, 1).Len())); return 1 },
	"maxn": func(L *lua.LState) int {
		highest := lua.LNumber(0)
		t := tableArg(L, 1)
		of(L).work(L, t.MaxN())
		t.ForEach(func(key, _ lua.LValue) {
			if n, ok := scriptKey(key).(lua.LNumber); ok && n > highest {
				highest = n
			}
		})
		L.Push(highest)
		return 1
	},
	"concat": joined,
	"insert": func(L *lua.LState) int {
		t := writable(L)
		r, end := of(L), t.Len()+1
		switch L.GetTop() {
		case 2:
			r.take(L, itemBytes)
			t.Insert(end, L.Get(2))
		case 3:
			at := intArg(L, 2)
			if at > end {
				rawSet(L, t, lua.LNumber(at), L.Get(3))
				return 0
			}
			r.take(L, itemBytes)
			r.work(L, int((int64(end)-int64(at))/32))
			t.Insert(at, L.Get(3))
		default:
			fail(L, "wrong number of arguments to 'insert'")
		}
		absorb(L, t, end-1)
		return 0
	},
	"remove": func(L *lua.LState) int {
		t := writable(L)
		size := t.Len()
		at := intOr(L, 2, size)
		if at < 1 || at > size {
			return 0
		}
		of(L).work(L, (size-at)/32)
		L.Push(t.Remove(at))
		return 1
	},
	"sort": sorted,
}

// writable is the first argument, if a script may write to it.
func writable(L *lua.LState) *lua.LTable {
	t := tableArg(L, 1)
	checkWritable(L, t)
	return t
}

func checkWritable(L *lua.LState, t *lua.LTable) {
	if _, ok := of(L).machine.fixed[t]; ok {
		readOnly(L)
	}
}

func joined(L *lua.LState) int {
	t := tableArg(L, 1)
	separator := ""
	if L.Get(2) != lua.LNil {
		separator = stringArg(L, 2)
	}
	from := intOr(L, 3, 1)
	to := intOr(L, 4, t.Len())
	r := of(L)
	var b strings.Builder
	for i := from; i <= to; i++ {
		s, ok := str(rawGet(L, t, lua.LNumber(i)))
		if !ok {
			fail(L, "invalid value (%s) at index %d in table for 'concat'", rawGet(L, t, lua.LNumber(i)).Type(), i)
		}
		if i == to {
			separator = ""
		}
		r.work(L, 1)
		r.take(L, 2*(len(s)+len(separator))) // the text grows by doubling
		b.WriteString(s)
		b.WriteString(separator)
	}
	L.Push(lua.LString(b.String()))
	return 1
}

// sorted sorts the items of a table.
func sorted(L *lua.LState) int {
	t := writable(L)
	var before *lua.LFunction
	if L.Get(2) != lua.LNil {
		before = funcArg(L, 2)
	}
	r, n := of(L), t.Len()
	r.take(L, 16*n)
	defer r.free(16 * n)
	items := make([]lua.LValue, n)
	r.work(L, len(items)*bits.Len(uint(len(items))))
	for i := range items {
		items[i] = t.RawGetInt(i + 1)
	}
	sort.Slice(items, func(i, j int) bool {
		r.work(L, 0) // a comparison of long strings takes longer than the step that was counted for it
		if before == nil {
			return L.LessThan(items[i], items[j])
		}
		L.Push(before)
		L.Push(items[i])
		L.Push(items[j])
		L.Call(2, 1)
		less := lua.LVAsBool(L.Get(-1))
		L.Pop(1)
		return less
	})
	for i, v := range items {
		t.RawSetInt(i+1, v)
	}
	return 0
}
