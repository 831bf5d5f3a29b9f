// Package accessor keeps the methods that other modules cannot call out of the released API. See the type InModule in
// Chord's package internal/contract.
package accessor

import "go/types"

// Is reports whether a method is an accessor.
func Is(method *types.Func) bool {
	params := method.Signature().Params()
	return method.Name() == "Internal" && params.Len() == 1 &&
		params.At(0).Type().String() == "github.com/chordkv/chord/internal/contract.InModule"
}

// Hide gives the accessors of a package's types an unexported name. apidiff has no filter, and would otherwise compare
// every type behind them.
func Hide(pkg *types.Package) {
	for _, name := range pkg.Scope().Names() {
		named, ok := types.Unalias(pkg.Scope().Lookup(name).Type()).(*types.Named)
		if !ok {
			continue
		}
		for method := range named.Methods() {
			if Is(method) {
				*method = *types.NewFunc(method.Pos(), method.Pkg(), "internal", method.Signature())
			}
		}
	}
}
