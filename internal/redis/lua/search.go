package lua

import (
	"bytes"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// The functions of Lua that take a pattern.

// find is string.find, and string.match if offsets are not wanted.
func find(L *lua.LState, offsets bool) int {
	m := matcher{L: L, text: stringArg(L, 1), pattern: stringArg(L, 2)}
	at := intOr(L, 3, 1)
	if at < 0 {
		at += len(m.text) + 1
	}
	at = min(max(at, 1)-1, len(m.text))
	if offsets && (lua.LVAsBool(L.Get(4)) || !strings.ContainsAny(m.pattern, "^$*+?.([%-")) {
		of(L).work(L, (len(m.text)-at)/16)
		i := strings.Index(m.text[at:], m.pattern)
		if i < 0 {
			L.Push(lua.LNil)
			return 1
		}
		L.Push(lua.LNumber(at + i + 1))
		L.Push(lua.LNumber(at + i + len(m.pattern)))
		return 2
	}
	from, to, ok := m.search(at)
	if !ok {
		L.Push(lua.LNil)
		return 1
	}
	if !offsets {
		return m.push(from, to, true)
	}
	L.Push(lua.LNumber(from + 1))
	L.Push(lua.LNumber(to))
	return 2 + m.push(from, to, false)
}

// matches is string.gmatch.
func matches(L *lua.LState) int {
	m := matcher{text: stringArg(L, 1), pattern: stringArg(L, 2)}
	of(L).take(L, 1024)
	at := 0
	L.Push(L.NewFunction(func(L *lua.LState) int {
		m.L = L
		for ; at <= len(m.text); at++ {
			m.count, m.depth = 0, 0
			if e := m.match(at, 0); e >= 0 {
				from := at
				if at = e; e == from {
					at++
				}
				return m.push(from, e, true)
			}
		}
		return 0
	}))
	return 1
}

// replaced is string.gsub.
func replaced(L *lua.LState) int {
	m := matcher{L: L, text: stringArg(L, 1), pattern: stringArg(L, 2)}
	by := L.Get(3)
	switch by.Type() {
	case lua.LTString, lua.LTNumber, lua.LTTable, lua.LTFunction:
	default:
		badArgument(L, 3, "string/function/table expected")
	}
	limit := intOr(L, 4, len(m.text)+1)
	p := 0
	if strings.HasPrefix(m.pattern, "^") {
		p, limit = 1, min(limit, 1)
	}
	of(L).take(L, len(m.text))
	var out bytes.Buffer
	at, n := 0, 0
	for n < limit {
		m.count, m.depth = 0, 0
		e := m.match(at, p)
		if e >= 0 {
			n++
			s := m.replacement(by, at, e)
			of(L).take(L, 2*len(s))
			out.WriteString(s)
		}
		switch {
		case e > at:
			at = e
		case at < len(m.text):
			out.WriteByte(m.text[at])
			at++
		default:
			limit = 0
		}
		if p == 1 {
			break
		}
	}
	out.WriteString(m.text[min(at, len(m.text)):])
	of(L).take(L, out.Len())
	L.Push(lua.LString(out.String()))
	L.Push(lua.LNumber(n))
	return 2
}

// replacement is what takes the place of a match.
func (m *matcher) replacement(by lua.LValue, from, to int) string {
	L := m.L
	var v lua.LValue
	switch by := by.(type) {
	case *lua.LTable:
		v = L.GetTable(by, m.value(0, from, to))
	case *lua.LFunction:
		L.Push(by)
		L.Call(m.push(from, to, true), 1)
		v = L.Get(-1)
		L.Pop(1)
	default:
		template, _ := str(by)
		return m.expand(template, from, to)
	}
	if lua.LVIsFalse(v) {
		return m.text[from:to]
	}
	s, ok := str(v)
	if !ok {
		fail(L, "invalid replacement value (a %s)", v.Type())
	}
	return s
}

// expand puts captures in place of %1 to %9, and the match in place of %0.
func (m *matcher) expand(template string, from, to int) string {
	if !strings.Contains(template, "%") {
		return template
	}
	r := of(m.L)
	size := 2 * len(template) // the text grows by doubling
	r.take(m.L, size)
	var b strings.Builder
	for i := 0; i < len(template); i++ {
		c := template[i]
		if c != '%' {
			b.WriteByte(c)
			continue
		}
		if i++; i < len(template) {
			c = template[i]
		} else {
			c = 0 // that is where the template ends in C
		}
		if !isDigit(c) {
			b.WriteByte(c)
			continue
		}
		captured := m.text[from:to]
		if c != '0' {
			captured, _ = str(m.value(int(c-'1'), from, to))
		}
		r.take(m.L, 2*len(captured))
		size += 2 * len(captured)
		b.WriteString(captured)
	}
	r.free(size) // the caller pays for its copy
	return b.String()
}
