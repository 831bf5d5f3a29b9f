package lua

import (
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// loopNodes is what the blocks, hidden variables and added statements of a loop count in compileBytes.
const loopNodes = 4

// loop rewrites a loop statement.
//
// The compiler shortens a jump to a jump, and computes a wrong target if the second jump comes earlier in the code. So
// the first instruction of a loop must never be a jump, which a constant condition or a break compiles to.
func (w *rewriter) loop(s ast.Stmt) ast.Stmt {
	line, functions := s.Line(), w.functions
	w.nodes += loopNodes
	body := func(stmts []ast.Stmt) []ast.Stmt {
		noJump := do(line, at(line, &ast.LocalAssignStmt{Names: []string{"(start)"}}))
		return slices.Insert(w.block(stmts), 0, noJump)
	}
	switch s := s.(type) {
	case *ast.WhileStmt:
		always := at(line, &ast.RelationalOpExpr{Operator: "==", Lhs: count(line, 1), Rhs: count(line, 1)})
		s.Condition = at(line, &ast.LogicalOpExpr{Operator: "and", Lhs: always, Rhs: w.expr(s.Condition)})
		s.Stmts = w.block(s.Stmts)
	case *ast.RepeatStmt:
		s.Condition, s.Stmts = w.expr(s.Condition), body(s.Stmts)
	case *ast.NumberForStmt:
		s.Init, s.Limit = w.limit(s.Init, 1), w.limit(s.Limit, 2)
		if s.Step != nil {
			s.Step = w.limit(s.Step, 3)
		}
		s.Stmts = w.block(s.Stmts)
	case *ast.GenericForStmt:
		w.exprs(s.Exprs)
		// The compiler fills in the iterator's three values correctly only from a single call.
		if len(s.Exprs) > 1 || !multiple(s.Exprs[0]) {
			values := invoke(line, "all", s.Exprs...)
			values.AdjustRet = false
			s.Exprs = []ast.Expr{values}
		}
		s.Stmts = body(s.Stmts)
	}
	if w.functions > functions {
		w.closings++
		return closing(s)
	}
	return s
}

// closing wraps a loop so that the variables which closures captured in it are closed when it ends. A break does not
// close those of nested blocks, so the closures would see whatever uses their registers next. The compiler closes all
// variables at the end of a block that has a captured one, even if the capturing code never runs:
//
//	do local c; if false then local f = function() return c end end; LOOP end
func closing(loop ast.Stmt) ast.Stmt {
	line := loop.Line()
	capture := at(line, &ast.FunctionExpr{
		ParList: &ast.ParList{},
		Stmts:   []ast.Stmt{at(line, &ast.ReturnStmt{Exprs: []ast.Expr{ident(line, "(captured)")}})},
	})
	never := at(line, &ast.IfStmt{
		Condition: at(line, &ast.FalseExpr{}),
		Then:      []ast.Stmt{at(line, &ast.LocalAssignStmt{Names: []string{"(capture)"}, Exprs: []ast.Expr{capture}})},
	})
	return do(line, at(line, &ast.LocalAssignStmt{Names: []string{"(captured)"}}), never, loop)
}

// limit rewrites a bound or the step of a numeric for, which may be a string that contains a number.
func (w *rewriter) limit(e ast.Expr, which int) ast.Expr {
	if _, ok := e.(*ast.NumberExpr); ok {
		return e
	}
	return invoke(e.Line(), "limit", single(w.expr(e)), count(e.Line(), which))
}

// all returns its arguments.
func all(L *lua.LState) int { return L.GetTop() }
