package lua

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// maxDepth bounds how deep a script may be nested, since rewriting and compiling it go as deep in our stack.
const maxDepth = 500

type tooDeep struct{ line int }

// A rewriter changes the syntax tree of a script before gopher-lua compiles it. Operations that allocate memory become
// calls of our functions, which count it:
//
//	a .. b .. c           concat(a, b, c)
//	t[k] = v              assign(t, k, v)
//	{1, 2, x = 3}         {[""] = reserve(2, 1), 1, 2, x = 3}, which adds no field, because reserve returns nothing
//	{[k] = v}             indexed({[index(k, 0)] = v}), where 0 is the number of items
//	{1, f()}              extend({1}, 1, f())
//	function() end        closure(function() end)
//
// The rewriter also avoids the constructs that gopher-lua 1.1.2 compiles incorrectly. The comment at each workaround
// describes the bug, and TestSameLuaResultsAsRedis in tools/doors searches for more.
type rewriter struct {
	depth     int
	functions int // function expressions seen so far
	cost      compileCost

	// For compileBytes.
	nodes    int // statements and expressions
	closings int // functions that the rewriter has added
	upvalues int // at most, of all functions together
}

// helper is the name of one of our functions in a rewritten script: a string constant that none can have by chance.
// link puts the function in its place.
type helper string

var secret = "\x00" + rand.Text()

var helpers = map[helper]*lua.LFunction{}

func init() {
	for name, f := range map[helper]lua.LGFunction{
		"concat": concat, "assign": assign, "reserve": reserve, "extend": extend, "closure": closure, "limit": limit,
		"all": all, "index": index, "indexed": indexed,
	} {
		helpers[name] = &lua.LFunction{IsG: true, GFunction: f}
	}
}

// link puts our functions into a compiled script.
func link(proto *lua.FunctionProto) {
	proto.IsVarArg &^= lua.VarArgNeedsArg // the table "arg" of Lua 5.0, whose memory nobody would count
	for i, c := range proto.Constants {
		if s, ok := c.(lua.LString); ok && len(s) > len(secret) && string(s[:len(secret)]) == secret {
			proto.Constants[i] = helpers[helper(s[len(secret):])]
		}
	}
	for i, c := range proto.DbgCalls {
		if c.Name == "" { // a[""]() would end the process, as the interpreter looks at the first letter
			proto.DbgCalls[i].Name = "?"
		}
	}
	for _, inner := range proto.FunctionPrototypes {
		link(inner)
	}
}

// invoke is a call of one of our functions, for one value.
func invoke(line int, h helper, args ...ast.Expr) *ast.FuncCallExpr {
	name := at(line, &ast.StringExpr{Value: secret + string(h)})
	return at(line, &ast.FuncCallExpr{Func: name, Args: args, AdjustRet: true})
}

// single cuts what may be several values to the first one.
func single(e ast.Expr) ast.Expr {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		e.AdjustRet = true
	case *ast.Comma3Expr:
		e.AdjustRet = true
	}
	return e
}

// multiple reports whether an expression may have any number of values.
func multiple(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		return !e.AdjustRet
	case *ast.Comma3Expr:
		return !e.AdjustRet
	}
	return false
}

func count(line, n int) ast.Expr { return at(line, &ast.NumberExpr{Value: strconv.Itoa(n)}) }

func (w *rewriter) block(stmts []ast.Stmt) []ast.Stmt {
	if stmts == nil {
		return nil
	}
	out, locals := make([]ast.Stmt, 0, len(stmts)), w.cost.locals
	for _, s := range stmts {
		w.enter(s)
		out = append(out, w.stmt(s)...)
		w.depth--
	}
	w.cost.locals = locals
	return out
}

func (w *rewriter) enter(node ast.PositionHolder) {
	w.nodes++
	if w.depth++; w.depth > maxDepth {
		panic(tooDeep{node.Line()})
	}
}

// stmt returns what a statement becomes.
func (w *rewriter) stmt(s ast.Stmt) []ast.Stmt {
	switch s := s.(type) {
	case *ast.AssignStmt:
		return w.assignment(s)
	case *ast.LocalAssignStmt:
		w.cost.locals += len(s.Names)
		w.nodes += len(s.Names)
		// Only in "local function f" does the body see f. The parser gives "local f = function" the same tree, except
		// that it sets no last line.
		if s.LastLine() != 0 {
			w.function(s.Exprs[0].(*ast.FunctionExpr))
			return []ast.Stmt{s, call(invoke(s.Line(), "closure", ident(s.Line(), s.Names[0])))}
		}
		w.exprs(s.Exprs)
	case *ast.FuncCallStmt:
		s.Expr = w.expr(s.Expr)
	case *ast.DoBlockStmt:
		s.Stmts = w.block(s.Stmts)
	case *ast.IfStmt:
		s.Condition, s.Then, s.Else = w.expr(s.Condition), w.block(s.Then), w.block(s.Else)
	case *ast.GenericForStmt:
		w.cost.locals += len(s.Names)
		defer func(n int) { w.cost.locals -= n }(len(s.Names))
		return []ast.Stmt{w.loop(s)}
	case *ast.WhileStmt, *ast.RepeatStmt, *ast.NumberForStmt:
		return []ast.Stmt{w.loop(s)}
	case *ast.FuncDefStmt:
		return w.definition(s)
	case *ast.ReturnStmt:
		w.exprs(s.Exprs)
	}
	return []ast.Stmt{s}
}

func call(e *ast.FuncCallExpr) ast.Stmt { return at(e.Line(), &ast.FuncCallStmt{Expr: e}) }

// definition turns "function a.b:c() end" into an assignment.
func (w *rewriter) definition(s *ast.FuncDefStmt) []ast.Stmt {
	target := s.Name.Func
	if target == nil {
		key := &ast.StringExpr{Value: s.Name.Method}
		key.SetLine(s.Line())
		target = &ast.AttrGetExpr{Object: s.Name.Receiver, Key: key}
		target.SetLine(s.Line())
		s.Func.ParList.Names = append([]string{"self"}, s.Func.ParList.Names...)
	}
	a := &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{s.Func}}
	a.SetLine(s.Line())
	return w.assignment(a)
}

// assignment turns writes to tables into calls. It evaluates all expressions into temporaries first, because the
// compiler computes a value in the register of its target: "a, b = b, a" would read the new a, "a = x and y" could
// leave a unchanged, and a call would overwrite the variables after a.
func (w *rewriter) assignment(s *ast.AssignStmt) []ast.Stmt {
	line := s.Line()
	w.exprs(s.Rhs)
	for _, target := range s.Lhs {
		w.cost.count(target)
		w.nodes++
		if field, ok := target.(*ast.AttrGetExpr); ok {
			field.Object, field.Key = single(w.expr(field.Object)), single(w.expr(field.Key))
		}
	}
	if len(s.Lhs) == 1 && len(s.Rhs) == 1 {
		if field, ok := s.Lhs[0].(*ast.AttrGetExpr); ok {
			return []ast.Stmt{call(invoke(line, "assign", field.Object, field.Key, single(s.Rhs[0])))}
		}
		if writesLast(s.Rhs[0]) {
			return []ast.Stmt{s}
		}
	}

	first := at(line, &ast.LocalAssignStmt{})
	temporary := func(kind string, i int) string { return "(" + kind + strconv.Itoa(i) + ")" } // no script can name it
	for i, target := range s.Lhs {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			first.Names = append(first.Names, temporary("table", i), temporary("key", i))
			first.Exprs = append(first.Exprs, field.Object, field.Key)
		}
	}
	for i := range s.Lhs {
		first.Names = append(first.Names, temporary("value", i))
	}
	first.Exprs = append(first.Exprs, s.Rhs...)
	stmts := []ast.Stmt{first}
	for i, target := range slices.Backward(s.Lhs) { // in the order of Lua 5.1
		value := ident(line, temporary("value", i))
		if _, ok := target.(*ast.AttrGetExpr); ok {
			stmts = append(stmts, call(invoke(line, "assign", ident(line, temporary("table", i)), ident(line, temporary("key", i)), value)))
		} else {
			stmts = append(stmts, at(line, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{value}}))
		}
	}
	return []ast.Stmt{do(line, stmts...)}
}

// writesLast reports whether an expression's code writes its target only in the last instruction, so that it needs no
// temporary.
func writesLast(e ast.Expr) bool {
	switch e.(type) {
	case *ast.NumberExpr, *ast.StringExpr, *ast.TrueExpr, *ast.FalseExpr, *ast.NilExpr, *ast.IdentExpr, *ast.AttrGetExpr,
		*ast.ArithmeticOpExpr:
		return true
	}
	return false
}

// at sets the line of a new node.
func at[T ast.PositionHolder](line int, node T) T {
	node.SetLine(line)
	return node
}

func ident(line int, name string) ast.Expr { return at(line, &ast.IdentExpr{Value: name}) }

func do(line int, stmts ...ast.Stmt) ast.Stmt {
	s := at(line, &ast.DoBlockStmt{Stmts: stmts})
	s.SetLastLine(line)
	return s
}

func (w *rewriter) exprs(list []ast.Expr) {
	for i, e := range list {
		list[i] = w.expr(e)
	}
}

func (w *rewriter) function(f *ast.FunctionExpr) {
	w.functions++
	outer, before := w.cost, w.nodes
	w.nodes += len(f.ParList.Names)
	w.cost.constants = nil
	w.cost.locals += len(f.ParList.Names)
	f.Stmts = w.block(f.Stmts)
	w.cost.constants, w.cost.locals = outer.constants, outer.locals
	// Each enclosing statement may be a numeric for, whose variable is not among the locals.
	w.upvalues += min(w.nodes-before, outer.locals+w.depth)
}

// expr returns what an expression becomes.
func (w *rewriter) expr(e ast.Expr) ast.Expr {
	w.enter(e)
	defer func() { w.depth-- }()
	w.cost.count(e)
	switch e := e.(type) {
	case *ast.AttrGetExpr:
		e.Object, e.Key = w.expr(e.Object), w.expr(e.Key)
	case *ast.TableExpr:
		return w.table(e)
	case *ast.FuncCallExpr:
		if e.Receiver != nil {
			e.Receiver = w.expr(e.Receiver)
		} else {
			e.Func = w.expr(e.Func)
		}
		w.exprs(e.Args)
	case *ast.LogicalOpExpr:
		e.Lhs, e.Rhs = w.expr(e.Lhs), w.expr(e.Rhs)
	case *ast.RelationalOpExpr:
		e.Lhs, e.Rhs = w.expr(e.Lhs), w.expr(e.Rhs)
	case *ast.ArithmeticOpExpr:
		e.Lhs, e.Rhs = w.expr(e.Lhs), w.expr(e.Rhs)
	case *ast.StringConcatOpExpr:
		var parts []ast.Expr
		var rest ast.Expr = e
		for more := true; more; {
			pair := rest.(*ast.StringConcatOpExpr)
			parts, rest = append(parts, single(w.expr(pair.Lhs))), pair.Rhs
			_, more = rest.(*ast.StringConcatOpExpr)
		}
		return invoke(e.Line(), "concat", append(parts, single(w.expr(rest)))...)
	case *ast.UnaryMinusOpExpr:
		e.Expr = w.expr(e.Expr)
	case *ast.UnaryNotOpExpr:
		e.Expr = w.expr(e.Expr)
	case *ast.UnaryLenOpExpr:
		e.Expr = w.expr(e.Expr)
	case *ast.FunctionExpr:
		w.function(e)
		return invoke(e.Line(), "closure", e)
	}
	return e
}

// constantIndex is arrayIndex for a literal. The compiler reads a literal with a leading zero as octal if it can, which
// yields a lower number.
func constantIndex(key *ast.NumberExpr) int {
	f, _ := parseNumber(key.Value)
	if key.Value[0] == '0' && len(key.Value) > 1 && isDigit(key.Value[1]) {
		f = min(f, float64(lua.MaxArrayIndex-1))
	}
	return arrayIndex(f)
}

// maxItems is the number of list items in a table constructor beyond which the compiler's instructions are wrong.
const maxItems = 511 * 50

// tableNodes is what the call that table adds counts in compileBytes.
const tableNodes = 3

// table counts the memory of a table before it is built.
//
// The compiler stores list items in groups of lua.FieldsPerFlush. If a field or a call directly follows a full group,
// it stores that group a second time, from registers that it has reused. So such a field moves before the group's last
// item, and extend stores the results of a final call.
func (w *rewriter) table(e *ast.TableExpr) ast.Expr {
	line := e.Line()
	w.nodes += tableNodes
	reserved := &ast.Field{Key: at(line, &ast.StringExpr{})}
	fields, items := []*ast.Field{reserved}, 0
	var rest ast.Expr
	highest := 0 // of the constant keys
	var maybeSparse []*ast.Field
	for i, f := range e.Fields {
		if f.Key != nil {
			w.cost.count(f.Key)
		}
		switch key := f.Key.(type) {
		case nil, *ast.StringExpr:
		case *ast.NumberExpr:
			if n := constantIndex(key); n > alwaysDense {
				maybeSparse = append(maybeSparse, f)
			} else {
				highest = max(highest, n)
			}
		default:
			f.Key, maybeSparse = single(w.expr(key)), append(maybeSparse, f)
		}
		f.Value = w.expr(f.Value)
		if f.Key == nil && i == len(e.Fields)-1 && multiple(f.Value) {
			rest = f.Value
			break
		}
		single(f.Value)
		position := len(fields)
		if f.Key == nil {
			items++
		} else if items > 0 && items%lua.FieldsPerFlush == 0 {
			position--
		}
		fields = slices.Insert(fields, position, f)
	}
	if items > maxItems {
		panic(fmt.Sprintf("%s:%d: a table constructor has more than %d items", sourceName, line, maxItems))
	}
	reserved.Value = invoke(line, "reserve", count(line, max(items, highest)), count(line, len(fields)-1-items))
	e.Fields = fields
	for _, f := range maybeSparse {
		f.Key = invoke(line, "index", f.Key, count(line, items))
	}
	var built ast.Expr = e
	if len(maybeSparse) > 0 {
		built = invoke(line, "indexed", e)
	}
	if rest != nil {
		return invoke(line, "extend", built, count(line, items), rest)
	}
	return built
}
