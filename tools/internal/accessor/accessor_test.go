package accessor

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"testing"

	"golang.org/x/exp/apidiff"
)

func TestOnlyAnAccessorMayChange(t *testing.T) {
	load := func(param, result string) *types.Package {
		source := "package contract; type InModule struct{}; type T int; func (*T) Internal(" + param + ") (_ " + result + ") { return }"
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, "", source, 0)
		if err != nil {
			t.Fatal(err)
		}
		pkg, err := new(types.Config).Check("github.com/chordkv/chord/internal/contract", files, []*ast.File{file}, nil)
		if err != nil {
			t.Fatal(err)
		}
		Hide(pkg)
		return pkg
	}
	for param, want := range map[string]int{"InModule": 0, "struct{}": 1, "": 1} {
		if got := apidiff.Changes(load(param, "int"), load(param, "string")).Changes; len(got) != want {
			t.Errorf("Internal(%s): got the changes %v, want %d", param, got, want)
		}
	}
}
