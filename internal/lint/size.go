package lint

import "go/types"

// mostFields is the maximum number of fields in a struct that is shared between goroutines.
const mostFields = 20

// sized reports whether mostFields applies to a package.
func sized(pkg string) bool {
	return within(pkg, "node") || within(pkg, "rpc") || within(pkg, "internal/host") || within(pkg, "internal/redis")
}

// size reports shared structs with too many fields to reason about.
func size(p *pass) {
	for _, name := range p.Types.Scope().Names() {
		t, ok := p.Types.Scope().Lookup(name).(*types.TypeName)
		if !ok || t.IsAlias() {
			continue
		}
		if s, ok := t.Type().Underlying().(*types.Struct); ok && s.NumFields() > mostFields && shared(s) {
			p.report(t.Pos(), "%s has %d fields, want at most %d; group related fields into their own types", name, s.NumFields(), mostFields)
		}
	}
}

// shared reports whether a struct directly contains a lock or an atomic value.
func shared(s *types.Struct) bool {
	for f := range s.Fields() {
		if t, ok := f.Type().(*types.Named); ok && t.Obj().Pkg() != nil && within(t.Obj().Pkg().Path(), "sync") {
			return true
		}
	}
	return false
}
