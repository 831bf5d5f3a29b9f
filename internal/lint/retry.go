package lint

import (
	"go/ast"
	"go/types"
)

// outsideRetry reports whether pkg must leave the decision to resend a write to internal/contract/retry.
func outsideRetry(pkg string) bool {
	return pkg != "internal/contract/retry" && pkg != "node/internal/serve"
}

// retryRule reports uses of Op.Again, which are the mark of another copy of the retry rule.
func retryRule(p *pass) {
	p.inspect(func(n ast.Node) {
		id, ok := n.(*ast.Ident)
		if !ok {
			return
		}
		if f, ok := p.TypesInfo.Uses[id].(*types.Func); ok && f.FullName() == "(*"+p.module+"/node/kv.Op).Again" {
			p.report(id.Pos(), "Op.Again is banned in %s; use internal/contract/retry", p.name)
		}
	})
}
