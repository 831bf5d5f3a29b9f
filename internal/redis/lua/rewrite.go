package lua

import (
	"crypto/rand"
	"strconv"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// maxDepth bounds how deep a script may be nested, since rewriting and compiling it go as deep in our stack.
const maxDepth = 500

type tooDeep struct{ line int }

// A rewriter turns the parts of a script that take memory without bound, or that the interpreter gets wrong, into calls
// of our functions:
//
//	a .. b .. c           concat(a, b, c)
//	t[k] = v              assign(t, k, v)
//	{1, 2, x = 3}         {[""] = room(2, 1), 1, 2, x = 3}, which adds no field, since room returns nothing
//	{f()}                 filled({f()})
//	function() end        closure(function() end)
//	for i = a, b do       for i = limit(a, 1), limit(b, 2) do
type rewriter struct{ depth int }

// helper is the name of one of our functions in a rewritten script: a string constant that none can have by chance.
// link puts the function in its place.
type helper string

var secret = "\x00" + rand.Text()

var helpers = map[helper]*lua.LFunction{}

func init() {
	for name, f := range map[helper]lua.LGFunction{
		"concat": concat, "assign": assign, "room": room, "filled": filled, "closure": closure, "limit": limit,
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
	name := &ast.StringExpr{Value: secret + string(h)}
	name.SetLine(line)
	c := &ast.FuncCallExpr{Func: name, Args: args, AdjustRet: true}
	c.SetLine(line)
	return c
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

// several reports whether an expression may have several values.
func several(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		return !e.AdjustRet
	case *ast.Comma3Expr:
		return !e.AdjustRet
	}
	return false
}

func count(line, n int) ast.Expr {
	e := &ast.NumberExpr{Value: strconv.Itoa(n)}
	e.SetLine(line)
	return e
}

func (w *rewriter) block(stmts []ast.Stmt) []ast.Stmt {
	if stmts == nil {
		return nil
	}
	out := make([]ast.Stmt, 0, len(stmts))
	for _, s := range stmts {
		w.enter(s)
		out = append(out, w.stmt(s)...)
		w.depth--
	}
	return out
}

func (w *rewriter) enter(at ast.PositionHolder) {
	if w.depth++; w.depth > maxDepth {
		panic(tooDeep{at.Line()})
	}
}

// stmt returns what a statement becomes.
func (w *rewriter) stmt(s ast.Stmt) []ast.Stmt {
	switch s := s.(type) {
	case *ast.AssignStmt:
		return w.assignment(s)
	case *ast.LocalAssignStmt:
		if len(s.Names) == 1 && len(s.Exprs) == 1 {
			if f, ok := s.Exprs[0].(*ast.FunctionExpr); ok { // it may call itself by this name
				w.function(f)
				name := &ast.IdentExpr{Value: s.Names[0]}
				name.SetLine(s.Line())
				return []ast.Stmt{s, call(invoke(s.Line(), "closure", name))}
			}
		}
		w.exprs(s.Exprs)
	case *ast.FuncCallStmt:
		s.Expr = w.expr(s.Expr)
	case *ast.DoBlockStmt:
		s.Stmts = w.block(s.Stmts)
	case *ast.WhileStmt:
		s.Condition, s.Stmts = w.expr(s.Condition), w.block(s.Stmts)
	case *ast.RepeatStmt:
		s.Condition, s.Stmts = w.expr(s.Condition), w.block(s.Stmts)
	case *ast.IfStmt:
		s.Condition, s.Then, s.Else = w.expr(s.Condition), w.block(s.Then), w.block(s.Else)
	case *ast.NumberForStmt:
		s.Init, s.Limit = w.limit(s.Init, 1), w.limit(s.Limit, 2)
		if s.Step != nil {
			s.Step = w.limit(s.Step, 3)
		}
		s.Stmts = w.block(s.Stmts)
	case *ast.GenericForStmt:
		w.exprs(s.Exprs)
		s.Stmts = w.block(s.Stmts)
	case *ast.FuncDefStmt:
		return w.definition(s)
	case *ast.ReturnStmt:
		w.exprs(s.Exprs)
	}
	return []ast.Stmt{s}
}

func call(e *ast.FuncCallExpr) ast.Stmt {
	s := &ast.FuncCallStmt{Expr: e}
	s.SetLine(e.Line())
	return s
}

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

// assignment turns writes to tables into calls. Where there are several targets, all expressions are evaluated first.
func (w *rewriter) assignment(s *ast.AssignStmt) []ast.Stmt {
	line := s.Line()
	w.exprs(s.Rhs)
	fields := 0
	for _, target := range s.Lhs {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			field.Object, field.Key = w.expr(field.Object), w.expr(field.Key)
			fields++
		}
	}
	if fields == 0 {
		return []ast.Stmt{s}
	}
	if len(s.Lhs) == 1 && len(s.Rhs) == 1 {
		field := s.Lhs[0].(*ast.AttrGetExpr)
		return []ast.Stmt{call(invoke(line, "assign", single(field.Object), single(field.Key), single(s.Rhs[0])))}
	}

	first := &ast.LocalAssignStmt{}
	first.SetLine(line)
	local := func(kind string, i int) ast.Expr {
		e := &ast.IdentExpr{Value: "(" + kind + strconv.Itoa(i) + ")"} // no script can name it
		e.SetLine(line)
		return e
	}
	for i, target := range s.Lhs {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			first.Names = append(first.Names, local("table", i).(*ast.IdentExpr).Value, local("key", i).(*ast.IdentExpr).Value)
			first.Exprs = append(first.Exprs, single(field.Object), single(field.Key))
		}
	}
	then := []ast.Stmt{first}
	for i, target := range s.Lhs {
		first.Names = append(first.Names, local("value", i).(*ast.IdentExpr).Value)
		if _, ok := target.(*ast.AttrGetExpr); ok {
			then = append(then, call(invoke(line, "assign", local("table", i), local("key", i), local("value", i))))
			continue
		}
		a := &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{local("value", i)}}
		a.SetLine(line)
		then = append(then, a)
	}
	first.Exprs = append(first.Exprs, s.Rhs...)
	do := &ast.DoBlockStmt{Stmts: then}
	do.SetLine(line)
	do.SetLastLine(line)
	return []ast.Stmt{do}
}

// limit is one of the numbers of a for statement, which may be a string that reads as one.
func (w *rewriter) limit(e ast.Expr, which int) ast.Expr {
	if _, ok := e.(*ast.NumberExpr); ok {
		return e
	}
	return invoke(e.Line(), "limit", single(w.expr(e)), count(e.Line(), which))
}

func (w *rewriter) exprs(list []ast.Expr) {
	for i, e := range list {
		list[i] = w.expr(e)
	}
}

func (w *rewriter) function(f *ast.FunctionExpr) { f.Stmts = w.block(f.Stmts) }

// expr returns what an expression becomes.
func (w *rewriter) expr(e ast.Expr) ast.Expr {
	w.enter(e)
	defer func() { w.depth-- }()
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

// table has its memory counted before it is made, but for values whose number nobody knows yet.
func (w *rewriter) table(e *ast.TableExpr) ast.Expr {
	keyed := 0
	for _, f := range e.Fields {
		if f.Value = w.expr(f.Value); f.Key != nil {
			f.Key = w.expr(f.Key)
			keyed++
		}
	}
	key := &ast.StringExpr{}
	key.SetLine(e.Line())
	counted := &ast.Field{Key: key, Value: invoke(e.Line(), "room", count(e.Line(), len(e.Fields)-keyed), count(e.Line(), keyed))}
	if n := len(e.Fields); n > 0 && e.Fields[n-1].Key == nil && several(e.Fields[n-1].Value) {
		e.Fields = append([]*ast.Field{counted}, e.Fields...)
		return invoke(e.Line(), "filled", e)
	}
	e.Fields = append([]*ast.Field{counted}, e.Fields...)
	return e
}
