package lint

import (
	"bufio"
	"bytes"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// leftover matches markers of unfinished work. Each marker is split in two so that this file does not match.
var leftover = regexp.MustCompile(`\b(TO` + `DO|FIX` + `ME|XX` + `X)\b`)

// bare matches a direct call of synctest.Test, which can break the race detector.
var bare = regexp.MustCompile(`^[^/]*\bsynctest\.Test\(`)

// textual lists the extensions of handwritten files.
var textual = []string{".go", ".md", ".proto", ".sh", ".yaml", ".yml"}

// checkText runs the checks that need only text: no markers of unfinished work, and no direct calls of synctest.Test.
// Walking the tree also makes `go test` discard its cached result when a file is added, removed or changed.
func checkText(dir string) ([]Finding, error) {
	var findings []Finding
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel := relative(dir, path)
		if d.IsDir() {
			if path != dir && skipped(d.Name()) {
				return fs.SkipDir
			}
			return nil
		}
		if !slices.Contains(textual, filepath.Ext(path)) || strings.HasSuffix(path, ".pb.go") {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		lines := bufio.NewScanner(bytes.NewReader(text))
		lines.Buffer(nil, len(text)+1)
		for n := 1; lines.Scan(); n++ {
			line := lines.Text()
			if mark := leftover.FindString(line); mark != "" {
				findings = append(findings, Finding{rel, n, fmt.Sprintf("%s is banned; finish the work or file an issue", mark)})
			}
			if bare.MatchString(line) && !strings.HasPrefix(rel, "internal/testutil/raced/") {
				findings = append(findings, Finding{rel, n, "do not call synctest.Test directly; use raced.Bubble"})
			}
		}
		return lines.Err()
	})
	return findings, err
}

// skipped reports whether a directory is exempt from the checks because it is hidden, holds test data, or is created by
// building or running the programs.
func skipped(name string) bool {
	return strings.HasPrefix(name, ".") && name != ".ci" || name == "testdata" || name == "bin" || name == "chord-data"
}

// packageComment checks that one of a package's files describes the package.
func packageComment(p *pass) {
	described := slices.ContainsFunc(p.files, func(f *ast.File) bool { return f.Doc != nil })
	if len(p.files) > 0 && !described {
		p.report(p.files[0].Package, "the package has no comment; describe its purpose and scope")
	}
}

// printing checks that libraries do not print. They must return information or report it through Events.
func printing(p *pass) {
	if p.Types.Name() == "main" {
		return // an example program beside a library
	}
	p.inspect(func(n ast.Node) {
		id, ok := n.(*ast.Ident)
		if !ok {
			return
		}
		switch pkg, name, _ := p.used(id); {
		case pkg == "fmt" && strings.HasPrefix(name, "Print"), pkg == "os" && (name == "Stdout" || name == "Stderr"):
			p.report(id.Pos(), "%s.%s is banned in %s; use an error, Events or an io.Writer that the caller passes", pkg, name, p.name)
		}
		if b, ok := p.TypesInfo.Uses[id].(*types.Builtin); ok && strings.HasPrefix(b.Name(), "print") {
			p.report(id.Pos(), "%s is banned in %s; use an error, Events or an io.Writer that the caller passes", b.Name(), p.name)
		}
	})
}

// selfEvident lists the methods that need no comment because they implement a standard interface.
var selfEvident = []string{"Error", "Is", "String", "Unwrap"}

// documentation checks that every exported name of a library has a comment. staticcheck (ST1020 to ST1022) checks that
// the comment starts with the name.
func documentation(p *pass) {
	missing := func(pos token.Pos, name string) {
		p.report(pos, "exported name %s in %s has no comment; document its meaning, units and errors", name, p.name)
	}
	for _, f := range p.files {
		for _, decl := range f.Decls {
			switch d := decl.(type) {
			case *ast.FuncDecl:
				if d.Doc == nil && d.Name.IsExported() && exportedReceiver(d) && !(d.Recv != nil && slices.Contains(selfEvident, d.Name.Name)) {
					missing(d.Pos(), d.Name.Name)
				}
			case *ast.GenDecl:
				for _, spec := range d.Specs {
					for _, name := range undocumented(d, spec) {
						missing(spec.Pos(), name)
					}
				}
			}
		}
	}
}

// undocumented returns the exported names in a type, const or var specification if neither the specification nor its
// group has a comment. Aliases are exempt, because the original type is documented.
func undocumented(d *ast.GenDecl, spec ast.Spec) []string {
	var names []*ast.Ident
	documented := d.Doc != nil
	switch s := spec.(type) {
	case *ast.TypeSpec:
		names, documented = []*ast.Ident{s.Name}, s.Doc != nil || s.Assign.IsValid() || d.Doc != nil && !d.Lparen.IsValid()
	case *ast.ValueSpec:
		names, documented = s.Names, documented || s.Doc != nil || s.Comment != nil
	}
	var missing []string
	for _, name := range names {
		if !documented && name.IsExported() {
			missing = append(missing, name.Name)
		}
	}
	return missing
}

// exportedReceiver reports whether d is a plain function or a method of an exported type.
func exportedReceiver(d *ast.FuncDecl) bool {
	if d.Recv == nil {
		return true
	}
	t := d.Recv.List[0].Type
	for {
		switch x := t.(type) {
		case *ast.StarExpr:
			t = x.X
		case *ast.IndexExpr:
			t = x.X
		case *ast.IndexListExpr:
			t = x.X
		case *ast.Ident:
			return x.IsExported()
		default:
			return true
		}
	}
}
