package lua

import (
	"maps"
	"slices"
	"strconv"

	lua "github.com/yuin/gopher-lua"
)

// The interpreter stores every positive integer key below 2^26 in an array, which grows to the size of the largest key.
// One row ID would exhaust a script's memory. A key far beyond the end of the array is therefore stored in the table's
// map, as a sparseKey. The interpreter does not find it there, and asks the table's metatable, which we replace with a
// proxy. Reads of all other tables cost nothing extra.
//
// Invariant: every sparse key that has a value exceeds the table's length by at least 2. A sequence is thus entirely in
// the array, in whatever order it was filled, and the operations on sequences need not know about sparse keys.

const (
	alwaysDense = 64  // keys up to this one are never sparse
	maxGap      = 8   // nor are keys that exceed the table's length by at most this much
	slotsPerKey = 5   // all sparse keys move to the array if that adds at most this many slots for each
	sparseBytes = 300 // an empty sparseKeys, with its entry in sparseTables
)

// sparseKey stands for an integer key in a table's map. Scripts never see it.
type sparseKey int

var _ lua.LValue = sparseKey(0)

func (k sparseKey) String() string     { return strconv.Itoa(int(k)) }
func (sparseKey) Type() lua.LValueType { return lua.LTUserData }

// sparseTables is a run's record of the tables that have had sparse keys. The zero value has none.
type sparseTables struct {
	keys    map[*lua.LTable]*sparseKeys
	proxies map[lua.LValue]*lua.LTable // by the metatable that they replace, which may be LNil
}

// sparseKeys describes one such table.
type sparseKeys struct {
	inMap     map[int]bool // includes deleted keys, because a traversal may continue from one
	highest   int          // no key in inMap is higher
	metatable lua.LValue   // as the script sees it
}

// storedKey returns the key under which a table stores a script's key.
func storedKey(L *lua.LState, t *lua.LTable, key lua.LValue) lua.LValue {
	if n, ok := key.(lua.LNumber); ok && t.Metatable != lua.LNil {
		if s := of(L).sparse.keys[t]; s != nil && s.inMap[arrayIndex(float64(n))] {
			return sparseKey(n)
		}
	}
	return key
}

// scriptKey is the inverse of storedKey.
func scriptKey(key lua.LValue) lua.LValue {
	if n, ok := key.(sparseKey); ok {
		return lua.LNumber(n)
	}
	return key
}

// rawGet is t[key], without metamethods.
func rawGet(L *lua.LState, t *lua.LTable, key lua.LValue) lua.LValue {
	return t.RawGet(storedKey(L, t, key))
}

// addItem stores a value under an array index that has none, and counts the memory.
func addItem(L *lua.LState, t *lua.LTable, n int, value lua.LValue) {
	r, length := of(L), t.MaxN()
	if n > max(alwaysDense, length+maxGap) {
		r.take(L, fieldBytes)
		t.RawSetH(sparseKey(n), value)
		noteSparse(L, t, n)
	} else {
		r.take(L, itemBytes*max(0, n-length))
		t.RawSetInt(n, value)
	}
	absorb(L, t, length)
}

// noteSparse records that a table has a sparse key.
func noteSparse(L *lua.LState, t *lua.LTable, n int) {
	r := of(L)
	if r.sparse.keys == nil {
		r.sparse = sparseTables{make(map[*lua.LTable]*sparseKeys), make(map[lua.LValue]*lua.LTable)}
	}
	s := r.sparse.keys[t]
	if s == nil {
		r.take(L, sparseBytes)
		s = &sparseKeys{inMap: make(map[int]bool)}
		r.sparse.keys[t] = s
		setMetatable(L, t, t.Metatable)
	}
	s.inMap[n], s.highest = true, max(s.highest, n)
}

// absorb restores the invariant after a table of the given length has gained keys. It changes the order of a traversal,
// which Lua allows only at such a moment.
func absorb(L *lua.LState, t *lua.LTable, oldLength int) {
	r := of(L)
	s := r.sparse.keys[t]
	if s == nil || len(s.inMap) == 0 {
		return
	}
	length := t.MaxN()
	move := func(n int) {
		r.work(L, 1)
		delete(s.inMap, n)
		if value := t.RawGetH(sparseKey(n)); value != lua.LNil {
			r.take(L, itemBytes*max(0, n-length))
			t.RawSetH(sparseKey(n), lua.LNil)
			t.RawSetInt(n, value)
			length = max(length, n)
		}
	}
	for n := oldLength + 1; n <= length+1; n++ {
		if s.inMap[n] {
			move(n)
		}
	}
	if s.highest-length <= slotsPerKey*len(s.inMap) {
		for _, n := range slices.Sorted(maps.Keys(s.inMap)) { // the steps that are counted depend on the order
			move(n)
		}
		s.highest = 0
	}
}

// index takes a key of a table constructor, and the constructor's number of items. It returns the key to store.
func index(L *lua.LState) int {
	key, _ := L.Get(1).(lua.LNumber)
	n := arrayIndex(float64(key))
	if n > max(alwaysDense, int(L.Get(2).(lua.LNumber))) {
		L.Push(sparseKey(n))
		return 1
	}
	of(L).take(L, itemBytes*n)
	L.SetTop(1)
	return 1
}

// indexed completes a table whose constructor has called index, and returns the table.
func indexed(L *lua.LState) int {
	t := L.Get(1).(*lua.LTable)
	t.ForEach(func(key, _ lua.LValue) {
		if n, ok := key.(sparseKey); ok {
			noteSparse(L, t, int(n))
		}
	})
	absorb(L, t, t.MaxN())
	return 1
}

// proxiedEvents are the fields that a proxy copies from the script's metatable.
var proxiedEvents = []lua.LString{
	"__add", "__sub", "__mul", "__div", "__mod", "__pow", "__unm", "__concat", "__len", "__eq", "__lt", "__le",
	"__call", "__newindex", "__tostring", "__metatable",
}

// setMetatable gives a table a metatable, or LNil. A table with sparse keys gets the proxy of that metatable.
func setMetatable(L *lua.LState, t *lua.LTable, metatable lua.LValue) {
	r := of(L)
	s := r.sparse.keys[t]
	if s == nil {
		t.Metatable = metatable
		return
	}
	proxy := r.sparse.proxies[metatable]
	if proxy == nil {
		r.take(L, tableBytes+functionBytes+fieldBytes*(1+len(proxiedEvents)))
		proxy = L.CreateTable(0, 1)
		proxy.RawSetString("__index", L.NewFunction(proxyIndex))
		if original, ok := metatable.(*lua.LTable); ok {
			for _, event := range proxiedEvents {
				proxy.RawSet(event, original.RawGet(event))
			}
		}
		r.sparse.proxies[metatable] = proxy
	}
	s.metatable, t.Metatable = metatable, proxy
}

// getMetatable is Lua's getmetatable, which never returns a proxy.
func getMetatable(L *lua.LState, v lua.LValue) lua.LValue {
	t, _ := v.(*lua.LTable)
	if s := of(L).sparse.keys[t]; s != nil && L.GetMetaField(t, "__metatable") == lua.LNil {
		return s.metatable
	}
	return L.GetMetatable(v)
}

// updateProxy repeats a write to a table in its proxy, if it has one.
func (s *sparseTables) updateProxy(t *lua.LTable, key, value lua.LValue) {
	event, ok := key.(lua.LString)
	if !ok || s.proxies == nil {
		return
	}
	if proxy := s.proxies[t]; proxy != nil && slices.Contains(proxiedEvents, event) {
		proxy.RawSet(event, value)
	}
}

// proxyIndex is the __index of every proxy. It looks for a sparse key, and then asks the script's own __index.
func proxyIndex(L *lua.LState) int {
	t, key := L.Get(1).(*lua.LTable), L.Get(2)
	value, handler := rawGet(L, t, key), lua.LValue(lua.LNil)
	if metatable, ok := of(L).sparse.keys[t].metatable.(*lua.LTable); ok {
		handler = metatable.RawGetString("__index")
	}
	switch {
	case value != lua.LNil || handler == lua.LNil:
		L.Push(value)
	case handler.Type() == lua.LTFunction:
		L.Push(handler)
		L.Push(t)
		L.Push(key)
		L.Call(2, 1)
	default:
		L.Push(L.GetTable(handler, key))
	}
	return 1
}
