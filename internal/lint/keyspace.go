package lint

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
)

// outsideKeyspace reports whether pkg must take the prefixes of stored keys from internal/dataformat/keyspace.
func outsideKeyspace(pkg string) bool { return pkg != "internal/dataformat/keyspace" && pkg != "ring" }

// reservedPrefixes reports a literal that contains the reserved prefix, and an expression that extends the prefix. An
// error message shows the prefix with its zero byte escaped, so it does not count.
func reservedPrefixes(p *pass) {
	p.inspect(func(n ast.Node) {
		spelled := false
		switch e := n.(type) {
		case *ast.BasicLit:
			spelled = strings.Contains(p.stringValue(e), keyspace.Reserved)
		case *ast.BinaryExpr:
			spelled = e.Op == token.ADD && p.stringValue(e.X) == keyspace.Reserved
		}
		if spelled {
			p.report(n.Pos(), "a reserved key prefix is spelled in %s; define it in internal/dataformat/keyspace", p.name)
		}
	})
}

// stringValue returns the value of a constant string expression, and an empty string for any other expression.
func (p *pass) stringValue(e ast.Expr) string {
	if v := p.TypesInfo.Types[e].Value; v != nil && v.Kind() == constant.String {
		return constant.StringVal(v)
	}
	return ""
}

// outsideFrontends reports whether pkg works with the keys of Redis databases, but does not serve Redis clients.
func outsideFrontends(pkg string) bool {
	return within(pkg, "cmd/chord") || within(pkg, "internal/observe/dash")
}

// frontendImports reports an import that leads to rpc/door, directly or through other packages of the module.
func frontendImports(p *pass) {
	seen := make(map[*types.Package]bool)
	var leadsToDoor func(*types.Package) bool
	leadsToDoor = func(pkg *types.Package) bool {
		if seen[pkg] || !within(pkg.Path(), p.module) {
			return false
		}
		seen[pkg] = true
		return pkg.Path() == p.module+"/rpc/door" || slices.ContainsFunc(pkg.Imports(), leadsToDoor)
	}
	p.inspect(func(n ast.Node) {
		spec, ok := n.(*ast.ImportSpec)
		if !ok {
			return
		}
		clear(seen)
		if leadsToDoor(p.TypesInfo.PkgNameOf(spec).Imported()) {
			p.report(spec.Pos(), "%s must not depend on rpc/door; use internal/dataformat/keyspace", p.name)
		}
	})
}
