package main

import (
	"go/types"
	"regexp"
	"strings"

	"golang.org/x/tools/go/packages"
)

// internal reports whether only this module may import a path.
func internal(path string) bool { return strings.Contains(path+"/", "/internal/") }

// aliasesOf returns the exported aliases of internal types, by the import path and name of the internal type.
func aliasesOf(pkgs []*packages.Package) map[string]*types.TypeName {
	aliases := make(map[string]*types.TypeName)
	for _, pkg := range pkgs {
		for _, o := range exported(pkg.Types) {
			alias, ok := o.(*types.TypeName)
			if !ok || !alias.IsAlias() {
				continue
			}
			if name := types.TypeString(types.Unalias(o.Type()), nil); internalType.MatchString(name) {
				aliases[name] = alias
			}
		}
	}
	return aliases
}

var internalType = regexp.MustCompile(regexp.QuoteMeta(module) + `[\w/]*/internal/[\w/]+\.\w+`)

// spell returns a type as another module writes it, and adds the imports for it. An internal type is written as its
// exported alias. If it has none, the result is hidden.
func (f *file) spell(t types.Type) string {
	use := func(pkg *types.Package) string {
		if internal(pkg.Path()) {
			return pkg.Path()
		}
		f.imports[pkg.Path()] = pkg.Name()
		return pkg.Name()
	}
	return internalType.ReplaceAllStringFunc(types.TypeString(t, use), func(name string) string {
		if alias := f.seen.aliases[name]; alias != nil {
			return use(alias.Pkg()) + "." + alias.Name()
		}
		return name
	})
}

// hidden reports whether a spelled type contains a name that other modules cannot write. Then only the existence of the
// field or function can be checked.
func hidden(spelled string) bool {
	return internalType.MatchString(spelled) || unexported.MatchString(spelled)
}

var unexported = regexp.MustCompile(`\w\.[a-z]`)
