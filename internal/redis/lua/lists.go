package lua

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// shortList is the number of keys or arguments for which a machine has memory ready.
const shortList = 16

// reusedList is the table KEYS or ARGV. A script may change it in any way, but cannot keep it beyond its run.
type reusedList struct {
	table *lua.LTable
	// The interpreter cannot empty a table, so reset restores a copy of an empty one. Both copies share one array.
	empty, full lua.LTable
}

func (l *reusedList) init(L *lua.LState) {
	l.table = L.CreateTable(shortList, 0)
	l.empty, l.full = *l.table, *l.table
	for i := range shortList {
		l.full.RawSetInt(i+1, lua.LNil)
	}
}

// fill adds copies of the items to the empty table.
func (l *reusedList) fill(L *lua.LState, items [][]byte) {
	r, size := of(L), 0
	r.take(L, itemBytes*len(items))
	for _, item := range items {
		r.take(L, len(item))
		size += len(item)
	}
	if len(items) > shortList {
		*l.table = *L.CreateTable(len(items), 0)
	}
	var all strings.Builder // one allocation for all strings
	all.Grow(size)
	for i, item := range items {
		all.Write(item)
		l.table.RawSetInt(i+1, lua.LString(all.String()[all.Len()-len(item):]))
	}
}

// reset removes all values, and the metatable.
func (l *reusedList) reset() {
	for i := range shortList {
		l.full.RawSetInt(i+1, lua.LNil)
	}
	*l.table = l.empty
}
