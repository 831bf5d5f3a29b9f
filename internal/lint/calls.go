package lint

import (
	"go/ast"
	"go/types"
	"slices"

	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/go/types/typeutil"
)

// callGraph holds the static calls in a set of packages, in source order. A call in a function literal is attributed to
// the enclosing function.
type callGraph struct {
	pkgs  []*packages.Package
	edges []edge
}

// edge is a call from one function to another.
type edge struct{ from, to *types.Func }

func (g *callGraph) add(pkg *packages.Package) {
	g.pkgs = append(g.pkgs, pkg)
	for _, f := range pkg.Syntax {
		for _, decl := range f.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || fn.Body == nil {
				continue
			}
			from := pkg.TypesInfo.Defs[fn.Name].(*types.Func)
			ast.Inspect(fn.Body, func(n ast.Node) bool {
				if call, ok := n.(*ast.CallExpr); ok {
					if to, ok := typeutil.Callee(pkg.TypesInfo, call).(*types.Func); ok {
						g.edges = append(g.edges, edge{from, to.Origin()})
					}
				}
				return true
			})
		}
	}
}

// reach returns a function that reports whether f is a method of one of the named interfaces, or calls such a method
// directly or indirectly within the graph's packages. That function also returns the method's name. A call through any
// other interface of these packages is followed into every implementation.
func (g *callGraph) reach(interfaces ...string) func(*types.Func) (string, bool) {
	port := func(f *types.Func) (string, bool) {
		if name := g.interfaceOf(f); slices.Contains(interfaces, name) {
			return name + "." + f.Name(), true
		}
		return "", false
	}
	via := make(map[*types.Func]string) // the interface method that each function reaches
	leads := func(f *types.Func) (string, bool) {
		if name, ok := port(f); ok {
			return name, true
		}
		name, ok := via[f]
		return name, ok
	}
	edges := slices.Concat(g.edges, g.implementations())
	for again := true; again; {
		again = false
		for _, e := range edges {
			if _, is := port(e.from); is {
				continue
			}
			if name, ok := leads(e.to); ok && via[e.from] == "" {
				via[e.from] = name
				again = true
			}
		}
	}
	return func(f *types.Func) (string, bool) {
		name, ok := leads(f)
		if _, direct := port(f); ok && !direct {
			name += " (through " + f.Name() + ")"
		}
		return name, ok
	}
}

// interfaceOf returns the name of the interface that declares f, or "" if f is not a method of an interface in the
// graph's packages.
func (g *callGraph) interfaceOf(f *types.Func) string {
	recv := f.Signature().Recv()
	if recv == nil || !types.IsInterface(recv.Type()) {
		return ""
	}
	named, ok := types.Unalias(recv.Type()).(*types.Named)
	if !ok || !slices.ContainsFunc(g.pkgs, func(p *packages.Package) bool { return p.Types == named.Obj().Pkg() }) {
		return ""
	}
	return named.Obj().Name()
}

// implementations returns an edge from each called interface method to each of its implementations.
func (g *callGraph) implementations() (edges []edge) {
	seen := make(map[*types.Func]bool)
	for _, call := range g.edges {
		if seen[call.to] || g.interfaceOf(call.to) == "" {
			continue
		}
		seen[call.to] = true
		wanted := call.to.Signature().Recv().Type().Underlying().(*types.Interface)
		for _, pkg := range g.pkgs {
			for _, name := range pkg.Types.Scope().Names() {
				t, ok := pkg.Types.Scope().Lookup(name).(*types.TypeName)
				if !ok || t.IsAlias() || types.IsInterface(t.Type()) {
					continue
				}
				pointer := types.NewPointer(t.Type())
				if named, ok := t.Type().(*types.Named); !ok || named.TypeParams().Len() > 0 || !types.Implements(pointer, wanted) {
					continue
				}
				if method, _, _ := types.LookupFieldOrMethod(pointer, true, pkg.Types, call.to.Name()); method != nil {
					edges = append(edges, edge{call.to, method.(*types.Func).Origin()})
				}
			}
		}
	}
	return edges
}
