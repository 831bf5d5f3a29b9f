package lint

import (
	"go/ast"
	"go/types"
)

// foreignVariables reports assignments to the variables of the module's other packages. The compiler cannot tell
// whether such a hook has been set, so a forgotten one silently selects another path.
func foreignVariables(p *pass) {
	p.inspect(func(n ast.Node) {
		assignment, ok := n.(*ast.AssignStmt)
		if !ok {
			return
		}
		for _, target := range assignment.Lhs {
			selector, ok := target.(*ast.SelectorExpr)
			if !ok {
				continue
			}
			if pkg, _, ok := p.used(selector.Sel); ok && within(pkg, p.module) {
				p.report(target.Pos(), "%s is set by another package; use a method or a field, as internal/contract describes", types.ExprString(target))
			}
		}
	})
}
