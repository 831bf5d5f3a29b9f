package differ

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// luaPrelude defines what random programs use. show appends values to the result, and trace does so inside an
// expression, which makes the order of evaluation and short circuits visible.
const luaPrelude = `local out = {}
local function show(...)
  out[#out+1] = select('#', ...)
  for i = 1, select('#', ...) do
    local v = select(i, ...)
    if type(v) == 'table' or type(v) == 'function' then v = type(v) elseif v == 0 then v = 0 elseif v ~= v then v = 'nan' end
    out[#out+1] = type(v) .. ' ' .. tostring(v)
  end
end
local function trace(v) show(v) return v end
local function all(...) return ... end
local function range(n) local i = 0 return function(s, c) show(s, c) i = i + 1 if i <= n then return i, -i end end end
local later = {}
local meta = {
  __index = function(_, k) return k end, __newindex = function(_, k, v) show(k, v) end, __call = function(_, ...) return ... end,
  __add = function(a, b) show(a, b) return 1 end, __concat = function(a, b) show(a, b) return 'c' end, __unm = function() return 2 end,
  __eq = function() return true end, __lt = function() return true end, __le = function() return false end,
}
local magic, other = setmetatable({}, meta), setmetatable({}, meta)
local object = {inner = {}}
function object:method(...) return self == object, ... end
`

// LuaProgram returns a random Lua 5.1 program that uses every kind of statement and expression. The program terminates,
// returns a list of the values that it computed, and avoids behavior that the language leaves undefined.
func LuaProgram(seed uint64) string {
	g := &luaGenerator{rng: rand.New(rand.NewPCG(seed, 0)), budget: 40}
	body := g.declare(luaNumber) + g.declare(luaString) + g.declare(luaAny) + g.declare(luaTable) + g.block(12)
	// Closures that outlived their scope run last. Only the fact of an error is compared, because its text has variable
	// names.
	return luaPrelude + "show((pcall(function()\n" + body + "end)))\nfor i = 1, #later do show((pcall(later[i]))) end\nreturn out"
}

// luaType is what a variable is known to hold, so that most programs run to their end without an error.
type luaType int

const (
	luaNumber luaType = iota
	luaString
	luaTable
	luaAny
	luaFunction // may assign to outer variables, so it is called only by a statement of its own
)

type luaVariable struct {
	name  string
	holds luaType
}

type luaGenerator struct {
	rng    *rand.Rand
	budget int // compound statements that may still be generated
	depth  int
	names  int
	scope  []luaVariable
	inLoop bool
	vararg bool
}

func (g *luaGenerator) pick(choices ...string) string { return choices[g.rng.IntN(len(choices))] }

func (g *luaGenerator) oneIn(n int) bool { return g.rng.IntN(n) == 0 }

// name returns a name for a new variable. It is sometimes one in scope, of the same type, which the new variable
// shadows.
func (g *luaGenerator) name(t luaType) string {
	if name, ok := g.variable(t); ok && g.oneIn(5) {
		return name
	}
	g.names++
	return fmt.Sprint("v", g.names)
}

func (g *luaGenerator) variable(t luaType) (name string, ok bool) {
	var names []string
	for _, v := range g.scope {
		if v.holds == t {
			names = append(names, v.name)
		}
	}
	if len(names) == 0 {
		return "", false
	}
	return g.pick(names...), true
}

func (g *luaGenerator) declare(t luaType) string {
	value, name := g.expr(t, 3), g.name(t)
	g.scope = append(g.scope, luaVariable{name, t})
	return fmt.Sprintf("local %s = %s;\n", name, value)
}

// declareAny adds up to n variables of any type to the scope, and returns their names.
func (g *luaGenerator) declareAny(n int) []string {
	var names []string
	for range 1 + g.rng.IntN(n) {
		name := g.name(luaAny)
		names, g.scope = append(names, name), append(g.scope, luaVariable{name, luaAny})
	}
	return names
}

// showScope returns a statement that shows the innermost variables.
func (g *luaGenerator) showScope() string {
	var names []string
	for _, v := range g.scope[max(0, len(g.scope)-6):] {
		names = append(names, v.name)
	}
	return "show(" + strings.Join(names, ", ") + ");\n"
}

// block returns up to n statements.
func (g *luaGenerator) block(n int) string {
	outer := len(g.scope)
	g.depth++
	var b strings.Builder
	for range g.rng.IntN(n + 1) {
		b.WriteString(g.statement())
	}
	if g.depth == 1 || !g.oneIn(4) {
		b.WriteString(g.showScope())
	}
	g.depth--
	g.scope = g.scope[:outer]
	return b.String()
}

func (g *luaGenerator) statement() string {
	if g.budget > 0 && g.depth < 4 && g.rng.IntN(5) < 2 {
		g.budget--
		return g.compound()
	}
	switch g.rng.IntN(10) {
	case 0:
		return g.declare(luaType(g.rng.IntN(int(luaFunction))))
	case 1:
		values := g.pick("", " = "+g.list(2), " = "+g.list(2))
		return "local " + strings.Join(g.declareAny(3), ", ") + values + ";\n"
	case 2, 3:
		t := luaType(g.rng.IntN(int(luaFunction)))
		name, _ := g.variable(t)
		return fmt.Sprintf("%s = %s; show(%[1]s);\n", name, g.expr(t, 3))
	case 4, 5:
		return g.assignment()
	case 6:
		if name, ok := g.variable(luaFunction); ok {
			return fmt.Sprintf(g.pick("show(%s(%s));\n", "%s(%s);\n", "show((pcall(%s, %s)));\n"), name, g.list(1))
		}
	case 7:
		if g.inLoop {
			return g.pick("if "+g.expr(luaAny, 2)+" then break end\n", "do break end\n")
		}
	case 8:
		table, _ := g.variable(luaTable)
		return fmt.Sprintf("show(%s[1], %[1]s[2], %[1]s[3], %[1]s[50], %[1]s[51], %[1]s[52], %[1]s[101], %[1]s.x, %[1]s.y);\n", table)
	}
	return "show(" + g.list(3) + ");\n"
}

// assignment assigns to several distinct variables and fields at once.
func (g *luaGenerator) assignment() string {
	var targets []string
	field := false // only one, because two variables may name the same table
	for range 1 + g.rng.IntN(3) {
		target, _ := g.variable(luaAny)
		if !field && g.oneIn(3) {
			table, _ := g.variable(luaTable)
			target, field = g.pick(table+".x", table+"[1]", table+"['y']", "magic.z"), true
		}
		if !slices.Contains(targets, target) {
			targets = append(targets, target)
		}
	}
	left, right := strings.Join(targets, ", "), g.list(2)
	if g.oneIn(3) {
		slices.Reverse(targets)
		right = strings.Join(targets, ", ")
	}
	return fmt.Sprintf("%s = %s; show(%[1]s);\n", left, right)
}

func (g *luaGenerator) compound() string {
	switch g.rng.IntN(8) {
	case 0:
		return "do\n" + g.block(3) + "end\n"
	case 1, 2:
		s := "if " + g.expr(luaAny, 2) + " then\n" + g.block(2)
		for g.oneIn(3) {
			s += "elseif " + g.expr(luaAny, 2) + " then\n" + g.block(2)
		}
		if g.oneIn(2) {
			s += "else\n" + g.block(2)
		}
		return s + "end\n"
	case 3, 4, 5:
		return g.loop()
	case 6:
		return g.pick("later[#later+1] = function"+g.function()+";\n", "show((pcall(function"+g.function()+", "+g.list(1)+")));\n")
	}
	// The body cannot name the new function, so it cannot recurse. With "local f = function", it may call an outer f.
	function := g.function()
	g.names++
	name := fmt.Sprint("v", g.names)
	form := g.pick("local function %s%s\n", "local %s = function%s;\n", "local %s; function %[1]s%s\n",
		"function object.inner.%s%s local %[1]s = object.inner.%[1]s;\n")
	if outer, ok := g.variable(luaFunction); ok && g.oneIn(3) {
		name, form = outer, "local %s = function%s;\n"
	}
	g.scope = append(g.scope, luaVariable{name, luaFunction})
	return fmt.Sprintf(form, name, function)
}

func (g *luaGenerator) loop() string {
	defer func(inLoop bool, scope int) { g.inLoop, g.scope = inLoop, g.scope[:scope] }(g.inLoop, len(g.scope))
	g.inLoop = true
	g.names++
	n := fmt.Sprint("n", g.names)
	switch g.rng.IntN(4) {
	case 0:
		return fmt.Sprintf("local %s = 0; while %s do\n%s%[1]s = %[1]s + 1 if %[1]s > 2 then break end end\n", n, g.expr(luaAny, 2), g.block(3))
	case 1:
		return fmt.Sprintf("local %s = 0; repeat\n%s%[1]s = %[1]s + 1 local done = %[1]s > 2 until %[3]s or done\n", n, g.block(3), g.expr(luaAny, 2))
	case 2:
		bounds := g.pick("1, 3", "3, 1, -1", "1, 0", "0, 1, 0.5", "'1', '2'", "all(1, 9), all(2, 9)", "false or 1, 1 and 2")
		return fmt.Sprintf("for %s = %s do\nlater[#later+1] = function() show(%[1]s) end\n%[3]send\n", n, bounds, g.block(3))
	}
	// Never four expressions: Lua 5.1 itself then assigns the wrong registers to the first variable of the body.
	values := g.pick("ipairs({4, 5})", "pairs({x = 1})", "next, {7}", "next, {7}, nil", "range(2)", "(range(2))", "range(2), 1",
		"range(2), all(1, 2)", "range(2), all()", "range(2), 1, 2")
	return fmt.Sprintf("for %s in %s do\n%send\n", strings.Join(g.declareAny(4), ", "), values, g.block(3))
}

// function returns the parameters and the body of a function.
func (g *luaGenerator) function() string {
	defer func(inLoop, vararg bool, scope int) {
		g.inLoop, g.vararg, g.scope = inLoop, vararg, g.scope[:scope]
	}(g.inLoop, g.vararg, len(g.scope))
	var parameters []string
	if !g.oneIn(3) {
		parameters = g.declareAny(3)
	}
	if g.inLoop, g.vararg = false, g.oneIn(2); g.vararg {
		parameters = append(parameters, "...")
	}
	body := g.block(4)
	return fmt.Sprintf("(%s)\n%s%s end", strings.Join(parameters, ", "), body, g.pick("", "return", "return "+g.list(2), "return "+g.list(2), "error('x')"))
}
