package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/tools/go/packages"
)

// observed is what only the released code itself can say, by the names of constants and errors.
type observed struct {
	Texts map[string]string   // of the constants that have a String method: what it returns
	Is    map[string][]string // of errors: which others they are, as errors.Is sees it
	paths map[string]string   // of the packages, by their names

	aliases map[string]*types.TypeName // see aliasesOf
}

// observe runs a program in the checkout that prints what its packages say.
func observe(checkout string, pkgs []*packages.Package) (*observed, error) {
	var imports, texts, errs bytes.Buffer
	seen := &observed{paths: make(map[string]string), aliases: aliasesOf(pkgs)}
	for _, pkg := range pkgs {
		seen.paths[pkg.Name] = pkg.PkgPath
		before := texts.Len() + errs.Len()
		for _, o := range exported(pkg.Types) {
			name := pkg.Name + "." + o.Name()
			if _, ok := o.(*types.Const); ok && hasText(o.Type()) {
				fmt.Fprintf(&texts, "%q: %s.String(),\n", name, name)
			}
			if value, ok := errorOf(name, o); ok {
				fmt.Fprintf(&errs, "%q: %s,\n", value, value)
			}
		}
		if texts.Len()+errs.Len() > before { // an unused import would not compile
			fmt.Fprintf(&imports, "%s %q\n", pkg.Name, pkg.PkgPath)
		}
	}
	program := fmt.Sprintf(`package main

import (
	"encoding/json"
	"errors"
	"os"

	%s
)

func main() {
	texts := map[string]string{%s}
	errs := map[string]error{%s}
	is := make(map[string][]string)
	for a := range errs {
		for b := range errs {
			if a != b && errors.Is(errs[a], errs[b]) {
				is[a] = append(is[a], b)
			}
		}
	}
	json.NewEncoder(os.Stdout).Encode(map[string]any{"Texts": texts, "Is": is})
}
`, imports.Bytes(), texts.Bytes(), errs.Bytes())

	name := filepath.Join(filepath.Dir(checkout), "observe.go")
	if err := os.WriteFile(name, []byte(program), 0o644); err != nil {
		return nil, err
	}
	cmd := exec.Command("go", "run", name)
	cmd.Dir, cmd.Stderr = checkout, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, err
	}
	return seen, json.Unmarshal(out, seen)
}

// errorType is the interface error.
var errorType = types.Universe.Lookup("error").Type()

// errorOf returns an error that an exported name gives to programs: the variable itself, or the empty value of a type.
func errorOf(name string, o types.Object) (value string, ok bool) {
	switch o := o.(type) {
	case *types.Var:
		return name, types.Identical(o.Type(), errorType)
	case *types.TypeName:
		if !types.IsInterface(o.Type()) && types.AssignableTo(types.NewPointer(o.Type()), errorType) {
			return "new(" + name + ")", true
		}
	}
	return "", false
}

// hasText reports whether the values of a type have a method String.
func hasText(t types.Type) bool {
	return types.NewMethodSet(t).Lookup(nil, "String") != nil
}
