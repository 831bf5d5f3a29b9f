package differ

import (
	"fmt"
	"slices"
	"strings"
)

// list returns one to three expressions of any type.
func (g *luaGenerator) list(depth int) string {
	var values []string
	for range 1 + g.rng.IntN(3) {
		values = append(values, g.expr(luaAny, depth))
	}
	return strings.Join(values, ", ")
}

// expr returns an expression of a type, nested at most depth levels. It assigns to no variable.
func (g *luaGenerator) expr(t luaType, depth int) string {
	if depth <= 0 || g.oneIn(5) {
		return g.leaf(t)
	}
	depth--
	if t != luaAny && g.oneIn(4) { // numbers, strings and tables are true
		return fmt.Sprintf("(%s and %s or %s)", g.expr(luaAny, depth), g.expr(t, depth), g.expr(t, depth))
	}
	switch t {
	case luaNumber:
		return g.number(depth)
	case luaString:
		return g.text(depth)
	case luaTable:
		return g.table(depth)
	}
	return g.anything(depth)
}

func (g *luaGenerator) leaf(t luaType) string {
	if name, ok := g.variable(t); ok && g.oneIn(2) {
		return name
	}
	switch t {
	case luaNumber:
		return g.pick("0", "1", "2", "7", "0.5", "0x10", "1e2")
	case luaString:
		return g.pick(`''`, `'a'`, `"b\n"`, `[[c]]`, `'10'`, `'\65'`)
	case luaTable:
		return "{}"
	}
	if g.vararg && g.oneIn(3) {
		return g.pick("...", "(...)")
	}
	return g.pick("nil", "false", "true", "nil", "false", "true", "1", "'s'")
}

func (g *luaGenerator) number(depth int) string {
	a := g.expr(luaNumber, depth)
	switch g.rng.IntN(7) {
	case 0:
		return "(- " + a + ")"
	case 1:
		return "#(" + g.expr(luaString, depth) + ")"
	case 2:
		return "(" + a + g.pick(" / 2", " % 3", " % -3", " + '1'", " + magic", " + -magic") + ")"
	case 3:
		return "trace(" + a + ")"
	case 4:
		return g.pick("2^3", "2^-1", "select('#', "+g.list(depth)+")")
	}
	return fmt.Sprintf(g.pick("(%s %s %s)", "%s %s %s"), a, g.pick("+", "-", "*"), g.expr(luaNumber, depth))
}

func (g *luaGenerator) text(depth int) string {
	a := g.expr(luaString, depth)
	switch g.rng.IntN(4) {
	case 0:
		return "(" + a + ")" + g.pick(":upper()", ":sub(2)", ":rep(2):sub(1, 9)")
	case 1:
		return "type((" + g.expr(luaAny, depth) + "))"
	case 2:
		return "(" + a + " .. " + g.pick("1", "2.5", "magic", "magic .. 'x'") + "):sub(-9)"
	}
	return "(" + a + " .. " + g.expr(luaString, depth) + " .. " + g.leaf(luaString) + "):sub(-9)"
}

func (g *luaGenerator) table(depth int) string {
	var fields []string
	if g.oneIn(4) { // compilers store list items in groups of 50
		fields = slices.Repeat([]string{"9"}, []int{49, 50, 51, 100}[g.rng.IntN(4)])
		depth = 0 // no trace, because the order of evaluation in a constructor is unspecified
	}
	keys := []string{"x = ", "['y'] = "}
	for range g.rng.IntN(4) {
		key := ""
		if len(keys) > 0 && g.oneIn(3) {
			key, keys = keys[0], keys[1:]
		}
		fields = append(fields, key+g.pick(g.expr(luaAny, depth), g.expr(luaAny, depth), "all(5, 6)"))
	}
	return "{" + strings.Join(fields, g.pick(", ", "; ")) + "}"
}

func (g *luaGenerator) anything(depth int) string {
	switch g.rng.IntN(14) {
	case 0, 1, 2, 3, 4:
		return fmt.Sprintf(g.pick("(%s %s %s)", "%s %s %s"), g.expr(luaAny, depth), g.pick("and", "or"), g.expr(luaAny, depth))
	case 5:
		return "not (" + g.expr(luaAny, depth) + ")"
	case 6:
		return fmt.Sprintf("(%s) %s (%s)", g.expr(luaAny, depth), g.pick("==", "~="), g.expr(luaAny, depth))
	case 7:
		t := luaType(g.rng.IntN(2))
		return fmt.Sprintf("%s %s %s", g.expr(t, depth), g.pick("<", "<=", ">", ">="), g.expr(t, depth))
	case 8:
		return fmt.Sprintf(g.pick("all(%s)", "(all(%s))", "trace(%s)", "magic(%s)", "object:method(%s)"), g.list(depth))
	case 9:
		return "(" + g.expr(luaTable, depth) + ")" + g.pick(".x", "[1]", "[2]", "['y']", "[51]")
	case 10:
		return g.pick("all()", "all'text'", "all{}", "magic.key", "magic == other", "magic < other", "magic >= other", "unpack({1, 2})")
	case 11:
		defer func(vararg bool) { g.vararg = vararg }(g.vararg)
		arguments := g.list(0)
		g.vararg = true
		return "(function(...) return " + g.list(depth) + " end)(" + arguments + ")"
	}
	return g.expr(luaType(g.rng.IntN(int(luaAny))), depth)
}
