package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// maxJSON is how deep values may be nested.
const maxJSON = 1000

// null is what JSON's null is to scripts, in which nil cannot be in a table.
var null = &lua.LUserData{Metatable: lua.LNil}

var jsonValues = map[string]lua.LValue{"null": null, "_NAME": lua.LString("cjson"), "_VERSION": lua.LString("2.1.0")}

// jsonLib is lua-cjson's, as Redis sets it up. It takes texts that are not UTF-8 as they are, which Go's packages do
// not.
var jsonLib = map[string]lua.LGFunction{
	"encode": func(L *lua.LState) int {
		if L.GetTop() != 1 {
			badArgument(L, 1, "expected 1 argument")
		}
		e := encoder{L: L}
		e.value(L.Get(1), 1)
		L.Push(lua.LString(e.out))
		return 1
	},
	"decode": func(L *lua.LState) int {
		if L.GetTop() != 1 {
			badArgument(L, 1, "expected 1 argument")
		}
		d := decoder{L: L, text: stringArg(L, 1)}
		d.next()
		v := d.value(1)
		if d.token != tokenEnd {
			d.expected("the end")
		}
		L.Push(v)
		return 1
	},
}

type encoder struct {
	L   *lua.LState
	out []byte
}

func (e *encoder) add(s string) {
	of(e.L).take(e.L, 2*len(s))
	e.out = append(e.out, s...)
}

func (e *encoder) value(v lua.LValue, depth int) {
	switch v := v.(type) {
	case lua.LString:
		e.text(string(v))
	case lua.LNumber:
		if f := float64(v); math.IsInf(f, 0) || f != f {
			fail(e.L, "Cannot serialise number: must not be NaN or Inf")
		}
		e.add(text(float64(v)))
	case lua.LBool:
		e.add(v.String())
	case *lua.LTable:
		if depth > maxJSON {
			fail(e.L, "Cannot serialise, excessive nesting (%d)", depth)
		}
		if n := e.items(v); n > 0 {
			e.array(v, n, depth)
		} else {
			e.object(v, depth)
		}
	default:
		if v != lua.LNil && v != null {
			fail(e.L, "Cannot serialise %s: type not supported", v.Type())
		}
		e.add("null")
	}
}

// items returns how many items a table has if it is an array: all keys are positive integers, most of them there.
func (e *encoder) items(t *lua.LTable) int {
	highest, n := 0, 0
	for key, _ := after(e.L, t, lua.LNil); key != lua.LNil; key, _ = after(e.L, t, key) {
		i, ok := key.(lua.LNumber)
		if !ok || i < 1 || i != lua.LNumber(whole(float64(i))) {
			return 0
		}
		highest = max(highest, wholeInt(float64(i)))
		n++
	}
	of(e.L).work(e.L, n)
	if highest > 2*n && highest > 10 {
		fail(e.L, "Cannot serialise table: excessively sparse array")
	}
	return highest
}

func (e *encoder) array(t *lua.LTable, n, depth int) {
	e.add("[")
	for i := range n {
		if i > 0 {
			e.add(",")
		}
		e.value(rawGet(e.L, t, lua.LNumber(i+1)), depth+1)
	}
	e.add("]")
}

func (e *encoder) object(t *lua.LTable, depth int) {
	separator := "{"
	for key, v := after(e.L, t, lua.LNil); key != lua.LNil; key, v = after(e.L, t, key) {
		name, ok := str(key)
		if !ok {
			fail(e.L, "Cannot serialise %s: table key must be a number or string", key.Type())
		}
		e.add(separator)
		e.text(name)
		e.add(":")
		e.value(v, depth+1)
		separator = ","
	}
	if separator == "{" {
		e.add(separator)
	}
	e.add("}")
}

var escapes = map[byte]string{'"': `\"`, '\\': `\\`, '/': `\/`, '\b': `\b`, '\t': `\t`, '\n': `\n`, '\f': `\f`, '\r': `\r`}

func (e *encoder) text(s string) {
	of(e.L).take(e.L, 2*len(s)+4)
	e.out = append(e.out, '"')
	for i := range len(s) {
		if i%(64<<10) == 0 {
			of(e.L).work(e.L, 1)
		}
		c := s[i]
		if escape, ok := escapes[c]; ok {
			e.add(escape)
		} else if c < ' ' || c == 0x7f {
			e.add(fmt.Sprintf(`\u%04x`, c))
		} else {
			e.out = append(e.out, c)
		}
	}
	e.out = append(e.out, '"')
}

// token is the sort of a part of a JSON text, in the words of errors.
type token string

const (
	tokenEnd     token = "T_END"
	tokenObject  token = "T_OBJ_BEGIN"
	tokenObjects token = "T_OBJ_END"
	tokenArray   token = "T_ARR_BEGIN"
	tokenArrays  token = "T_ARR_END"
	tokenString  token = "T_STRING"
	tokenNumber  token = "T_NUMBER"
	tokenBool    token = "T_BOOLEAN"
	tokenNull    token = "T_NULL"
	tokenColon   token = "T_COLON"
	tokenComma   token = "T_COMMA"
)

var signs = map[byte]token{'{': tokenObject, '}': tokenObjects, '[': tokenArray, ']': tokenArrays, ':': tokenColon, ',': tokenComma}

type decoder struct {
	L     *lua.LState
	text  string
	at    int // behind the token
	from  int // where the token begins, or what is wrong with it
	token token
	v     lua.LValue // of the token
}

func (d *decoder) expected(what string) {
	fail(d.L, "Expected %s but found %s at character %d", what, d.token, d.from+1)
}

// next reads a token. One that is wrong says why, and is expected nowhere.
func (d *decoder) next() {
	for d.at < len(d.text) && strings.IndexByte(" \t\r\n", d.text[d.at]) >= 0 {
		d.at++
	}
	of(d.L).work(d.L, 1)
	d.from = d.at
	if d.at == len(d.text) || d.text[d.at] == 0 {
		d.token = tokenEnd
		return
	}
	c := d.text[d.at]
	if sign, ok := signs[c]; ok {
		d.token = sign
		d.at++
		return
	}
	switch rest := d.text[d.at:]; {
	case c == '"':
		d.string()
	case strings.HasPrefix(rest, "true"):
		d.token, d.v, d.at = tokenBool, lua.LTrue, d.at+4
	case strings.HasPrefix(rest, "false"):
		d.token, d.v, d.at = tokenBool, lua.LFalse, d.at+5
	case strings.HasPrefix(rest, "null"):
		d.token, d.v, d.at = tokenNull, null, d.at+4
	case c == '-' || c == '+' || isDigit(c) || len(rest) >= 3 && (strings.EqualFold(rest[:3], "inf") || strings.EqualFold(rest[:3], "nan")):
		d.number()
	default:
		d.token = "invalid token"
	}
}

// number reads what C's strtod would, the longest that is a number.
func (d *decoder) number() {
	end := d.at
	for end < min(len(d.text), d.at+400) && (strings.IndexByte("+-.", d.text[end]) >= 0 || class(d.text[end], 'w')) {
		end++
	}
	for ; end > d.at; end-- {
		of(d.L).work(d.L, 1)
		if f, ok := parseNumber(d.text[d.at:end]); ok {
			d.token, d.v, d.at = tokenNumber, lua.LNumber(f), end
			return
		}
	}
	d.token = "invalid number"
}

var unescapes = map[byte]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

func (d *decoder) string() {
	var b strings.Builder
	i := d.at + 1
	for {
		end := strings.IndexAny(d.text[i:], "\"\\\x00")
		if end < 0 || d.text[i+end] == 0 {
			d.token, d.from = "unexpected end of string", len(d.text)
			return
		}
		of(d.L).take(d.L, 2*end+4)
		b.WriteString(d.text[i : i+end])
		i += end
		if d.text[i] == '"' {
			d.token, d.v, d.at = tokenString, lua.LString(b.String()), i+1
			return
		}
		if i+1 == len(d.text) {
			d.token, d.from = "invalid escape code", i
			return
		}
		if c, ok := unescapes[d.text[i+1]]; ok {
			b.WriteByte(c)
			i += 2
			continue
		}
		if d.text[i+1] != 'u' {
			d.token, d.from = "invalid escape code", i
			return
		}
		r, size := unicode(d.text[i:])
		if size == 0 {
			d.token, d.from = "invalid unicode escape code", i
			return
		}
		b.WriteRune(r)
		i += size
	}
}

// unicode reads \uXXXX, or two of them that are one character. It returns 0 bytes if there is none.
func unicode(s string) (r rune, size int) {
	half := func(s string) (uint64, bool) {
		if len(s) < 6 || s[:2] != `\u` {
			return 0, false
		}
		n, err := strconv.ParseUint(s[2:6], 16, 16)
		return n, err == nil
	}
	first, ok := half(s)
	switch {
	case !ok || first&0xFC00 == 0xDC00:
		return 0, 0
	case first&0xFC00 != 0xD800:
		return rune(first), 6
	}
	second, ok := half(s[6:])
	if !ok || second&0xFC00 != 0xDC00 {
		return 0, 0
	}
	return rune(0x10000 + first&0x3FF<<10 + second&0x3FF), 12
}

// value returns the value that begins with the token, and reads the one behind it.
func (d *decoder) value(depth int) lua.LValue {
	v := d.v
	switch d.token {
	case tokenString, tokenNumber, tokenBool, tokenNull:
	case tokenObject, tokenArray:
		if depth > maxJSON {
			fail(d.L, "Found too many nested data structures (%d) at character %d", depth, d.at)
		}
		of(d.L).take(d.L, tableBytes)
		t := d.L.CreateTable(0, 1)
		if v = t; d.token == tokenObject {
			d.object(t, depth)
		} else {
			d.array(t, depth)
		}
	default:
		d.expected("value")
	}
	d.next()
	return v
}

func (d *decoder) array(t *lua.LTable, depth int) {
	if d.next(); d.token == tokenArrays {
		return
	}
	for i := 1; ; i++ {
		of(d.L).take(d.L, itemBytes)
		t.RawSetInt(i, d.value(depth+1))
		if d.token == tokenArrays {
			return
		}
		if d.token != tokenComma {
			d.expected("comma or array end")
		}
		d.next()
	}
}

func (d *decoder) object(t *lua.LTable, depth int) {
	if d.next(); d.token == tokenObjects {
		return
	}
	for {
		if d.token != tokenString {
			d.expected("object key string")
		}
		key := d.v
		if d.next(); d.token != tokenColon {
			d.expected("colon")
		}
		d.next()
		of(d.L).take(d.L, fieldBytes)
		t.RawSet(key, d.value(depth+1))
		if d.token == tokenObjects {
			return
		}
		if d.token != tokenComma {
			d.expected("comma or object end")
		}
		d.next()
	}
}
