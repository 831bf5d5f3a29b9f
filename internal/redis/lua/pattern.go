package lua

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

const (
	maxCaptures = 32
	maxMatches  = 200 // of parts of a pattern, one in another
)

// matcher tries a pattern of Lua on a text. What it tries counts as steps, as patterns can take for ever.
type matcher struct {
	L             *lua.LState
	text, pattern string
	captures      [maxCaptures]capture
	count         int
	depth         int
}

// capture is a part of the text that a pattern has in parentheses.
type capture struct{ from, length int }

const (
	open     = -1 // lengths: its end has not been seen yet
	position = -2 // its place is meant, not a text
)

// match returns where a match that begins at s, of the pattern from p on, ends in the text, or -1.
func (m *matcher) match(s, p int) int {
	if m.depth++; m.depth > maxMatches {
		fail(m.L, "pattern too complex")
	}
	defer func() { m.depth-- }()
	for p < len(m.pattern) {
		of(m.L).work(m.L, 1)
		switch c := m.pattern[p]; {
		case c == '(' && p+1 < len(m.pattern) && m.pattern[p+1] == ')':
			return m.begin(s, p+2, position)
		case c == '(':
			return m.begin(s, p+1, open)
		case c == ')':
			return m.end(s, p+1)
		case c == '$' && p+1 == len(m.pattern):
			if s == len(m.text) {
				return s
			}
			return -1
		case c == '%' && p+1 < len(m.pattern) && m.pattern[p+1] == 'b':
			if s = m.balanced(s, p+2); s < 0 {
				return -1
			}
			p += 4
			continue
		case c == '%' && p+1 < len(m.pattern) && m.pattern[p+1] == 'f':
			if p += 2; p >= len(m.pattern) || m.pattern[p] != '[' {
				fail(m.L, "missing '[' after '%%f' in pattern")
			}
			end := m.item(p)
			if m.in(m.at(s-1), p, end) || !m.in(m.at(s), p, end) {
				return -1
			}
			p = end
			continue
		case c == '%' && p+1 < len(m.pattern) && isDigit(m.pattern[p+1]):
			again := m.captured(int(m.pattern[p+1]) - '1')
			if !strings.HasPrefix(m.text[s:], again) {
				return -1
			}
			of(m.L).work(m.L, len(again)/64)
			s, p = s+len(again), p+2
			continue
		}
		end := m.item(p)
		switch suffix := m.suffix(end); suffix {
		case '?':
			if m.single(s, p, end) {
				if e := m.match(s+1, end+1); e >= 0 {
					return e
				}
			}
			p = end + 1
		case '*', '+':
			return m.longest(s, p, end, suffix == '+')
		case '-':
			return m.shortest(s, p, end)
		default:
			if !m.single(s, p, end) {
				return -1
			}
			s, p = s+1, end
		}
	}
	return s
}

// suffix is what follows an item of the pattern and says how often it comes.
func (m *matcher) suffix(end int) byte {
	if end < len(m.pattern) {
		return m.pattern[end]
	}
	return 0
}

func (m *matcher) longest(s, p, end int, once bool) int {
	n := 0
	for m.single(s+n, p, end) {
		n++
	}
	of(m.L).work(m.L, n)
	least := 0
	if once {
		least = 1
	}
	for ; n >= least; n-- {
		if e := m.match(s+n, end+1); e >= 0 {
			return e
		}
	}
	return -1
}

func (m *matcher) shortest(s, p, end int) int {
	for {
		if e := m.match(s, end+1); e >= 0 {
			return e
		}
		if !m.single(s, p, end) {
			return -1
		}
		s++
	}
}

// begin goes on within a capture.
func (m *matcher) begin(s, p, length int) int {
	if m.count == maxCaptures {
		fail(m.L, "too many captures")
	}
	m.captures[m.count] = capture{s, length}
	m.count++
	e := m.match(s, p)
	if e < 0 {
		m.count--
	}
	return e
}

// end goes on behind the innermost capture that is open.
func (m *matcher) end(s, p int) int {
	for i := m.count - 1; i >= 0; i-- {
		if c := &m.captures[i]; c.length == open {
			c.length = s - c.from
			e := m.match(s, p)
			if e < 0 {
				c.length = open
			}
			return e
		}
	}
	fail(m.L, "invalid pattern capture")
	return -1
}

// balanced matches %bxy: from x to the y that belongs to it.
func (m *matcher) balanced(s, p int) int {
	if p+1 >= len(m.pattern) {
		fail(m.L, "unbalanced pattern")
	}
	if s >= len(m.text) || m.text[s] != m.pattern[p] {
		return -1
	}
	depth := 1
	for i := s + 1; i < len(m.text); i++ {
		switch m.text[i] {
		case m.pattern[p+1]:
			if depth--; depth == 0 {
				of(m.L).work(m.L, i-s)
				return i + 1
			}
		case m.pattern[p]:
			depth++
		}
	}
	of(m.L).work(m.L, len(m.text)-s)
	return -1
}

// item returns where an item of the pattern for one character ends.
func (m *matcher) item(p int) int {
	c := m.pattern[p]
	p++
	switch c {
	case '%':
		if p == len(m.pattern) {
			fail(m.L, "malformed pattern (ends with '%%')")
		}
		return p + 1
	case '[':
		if p < len(m.pattern) && m.pattern[p] == '^' {
			p++
		}
		for first := true; first || p < len(m.pattern) && m.pattern[p] != ']'; first = false {
			if p < len(m.pattern) && m.pattern[p] == '%' {
				p++
			}
			p++
		}
		if p >= len(m.pattern) {
			fail(m.L, "malformed pattern (missing ']')")
		}
		return p + 1
	}
	return p
}

// at is a character of the text; beyond both ends is a zero.
func (m *matcher) at(s int) byte {
	if s < 0 || s >= len(m.text) {
		return 0
	}
	return m.text[s]
}

// single reports whether the character at s is what the item from p to end wants.
func (m *matcher) single(s, p, end int) bool {
	if s >= len(m.text) {
		return false
	}
	switch c := m.text[s]; m.pattern[p] {
	case '.':
		return true
	case '%':
		return class(c, m.pattern[p+1])
	case '[':
		return m.in(c, p, end)
	default:
		return m.pattern[p] == c
	}
}

// in reports whether a character is in the set from p to end, brackets included.
func (m *matcher) in(c byte, p, end int) bool {
	set := m.pattern[p+1 : end-1]
	of(m.L).work(m.L, len(set)/16)
	found := true
	if strings.HasPrefix(set, "^") {
		set, found = set[1:], false
	}
	for i := 0; i < len(set); i++ {
		switch {
		case set[i] == '%' && i+1 < len(set):
			i++
			if class(c, set[i]) {
				return found
			}
		case i+2 < len(set) && set[i+1] == '-':
			if set[i] <= c && c <= set[i+2] {
				return found
			}
			i += 2
		case set[i] == c:
			return found
		}
	}
	return !found
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// class reports whether a character is in %x. In capitals it is all others.
func class(c, name byte) bool {
	lower := name | 0x20
	alpha := 'a' <= c|0x20 && c|0x20 <= 'z'
	var in bool
	switch lower {
	case 'a':
		in = alpha
	case 'd':
		in = isDigit(c)
	case 'l':
		in = 'a' <= c && c <= 'z'
	case 'u':
		in = 'A' <= c && c <= 'Z'
	case 's':
		in = strings.IndexByte(space, c) >= 0
	case 'c':
		in = c < ' ' || c == 0x7f
	case 'p':
		in = '!' <= c && c <= '~' && !alpha && !isDigit(c)
	case 'w':
		in = alpha || isDigit(c)
	case 'x':
		in = isDigit(c) || 'a' <= c|0x20 && c|0x20 <= 'f'
	case 'z':
		in = c == 0
	default:
		return name == c
	}
	return in != (name < 'a')
}

// captured is the text of a capture, the first is 0.
func (m *matcher) captured(i int) string {
	if i < 0 || i >= m.count || m.captures[i].length == open {
		fail(m.L, "invalid capture index")
	}
	c := m.captures[i]
	return m.text[c.from : c.from+max(c.length, 0)]
}

// value is a capture as a script gets it. Without any, the first is the whole match.
func (m *matcher) value(i, from, to int) lua.LValue {
	switch {
	case i == 0 && m.count == 0:
		return lua.LString(m.text[from:to])
	case i >= m.count:
		fail(m.L, "invalid capture index")
	case m.captures[i].length == open:
		fail(m.L, "unfinished capture")
	case m.captures[i].length == position:
		return lua.LNumber(m.captures[i].from + 1)
	}
	return lua.LString(m.captured(i))
}

// push pushes all captures, or the whole match if there are none and it is wanted.
func (m *matcher) push(from, to int, whole bool) int {
	n := m.count
	if n == 0 && whole {
		n = 1
	}
	for i := range n {
		m.L.Push(m.value(i, from, to))
	}
	return n
}

// search returns the first match from a place on.
func (m *matcher) search(at int) (from, to int, ok bool) {
	p := 0
	if strings.HasPrefix(m.pattern, "^") {
		p = 1
	}
	for ; at <= len(m.text); at++ {
		m.count, m.depth = 0, 0
		if e := m.match(at, p); e >= 0 {
			return at, e, true
		}
		if p == 1 {
			break
		}
	}
	return 0, 0, false
}
