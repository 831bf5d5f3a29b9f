package lua

import (
	"fmt"

	"github.com/yuin/gopher-lua/ast"
)

// maxComparisons bounds the time of gopher-lua's compiler, which cannot be interrupted. It allows about 10,000
// different constants in one function.
const maxComparisons = 50_000_000

// compileCost estimates the comparisons that the compiler will make. For each constant or name in an expression, the
// compiler searches linearly through the function's constants and through the local variables in scope.
type compileCost struct {
	comparisons int
	locals      int          // in scope, including those of enclosing functions
	constants   map[any]bool // of the current function; any name counts, because a global's name is a constant
}

// count adds the cost of an expression, without that of its operands. It panics if the script exceeds the limit.
func (c *compileCost) count(e ast.Expr) {
	if key := constantOf(e); key != nil {
		if c.constants == nil {
			c.constants = make(map[any]bool)
		}
		c.constants[key] = true
	}
	c.comparisons += len(c.constants) + c.locals
	if c.comparisons > maxComparisons {
		panic(fmt.Sprintf("%s:%d: the script has too many constants and names; pass data as arguments", sourceName, e.Line()))
	}
}

// constantOf returns a value that identifies the constant that an expression may add to its function, or nil.
func constantOf(e ast.Expr) any {
	type number string
	switch e := e.(type) {
	case *ast.StringExpr:
		return e.Value
	case *ast.IdentExpr:
		return e.Value
	case *ast.FuncCallExpr:
		return e.Method
	case *ast.NumberExpr:
		return number(e.Value)
	case *ast.ArithmeticOpExpr:
		if mayFold(e.Lhs) && mayFold(e.Rhs) {
			return e
		}
	}
	return nil
}

// mayFold reports whether the compiler may replace an expression with a number.
func mayFold(e ast.Expr) bool {
	switch e.(type) {
	case *ast.NumberExpr, *ast.ArithmeticOpExpr, *ast.UnaryMinusOpExpr:
		return true
	}
	return false
}
