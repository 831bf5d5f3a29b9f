package lint

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// Finding is one violation of a rule.
type Finding struct {
	File string // relative to the root of the module, with slashes
	Line int    // 0 if the finding is about the whole file
	Text string
}

// String returns "file:line: text".
func (f Finding) String() string { return fmt.Sprintf("%s:%d: %s", f.File, f.Line, f.Text) }

// rule is a check of one package.
type rule struct {
	in    func(pkg string) bool // whether the rule applies to a package, given its path within the module
	check func(*pass)
}

// rules lists the checks that need syntax trees and types. The checks on plain text are in text.go.
var rules = []rule{
	{core, concurrency},        // 1
	{core, clockAndRandomness}, // 2
	{deterministic, mapOrder},  // 3
	{anywhere, imports},        // 4
	{nodeCore, locks},          // 5
	{nodeCore, boundedLoops},   // 6
	{core, doneChannel},        // 10
	{outsideRetry, retryRule},
	{outsideKeyspace, reservedPrefixes},
	{outsideFrontends, frontendImports},
	{anywhere, foreignVariables},
	{library, printing},
	{library, documentation},
	{anywhere, packageComment},
}

// core reports whether pkg runs in virtual time. That is true of ring and node, but not of the stores.
func core(pkg string) bool { return within(pkg, "ring") || nodeCore(pkg) }

// nodeCore reports whether pkg is node or one of its subpackages, excluding the stores. Package contract counts too,
// because it declares the interfaces that node calls, and its adapters run inside node.
func nodeCore(pkg string) bool {
	return within(pkg, "node") && !within(pkg, "node/store") || pkg == "internal/contract"
}

// deterministic reports whether pkg must behave identically for the same seed.
func deterministic(pkg string) bool { return core(pkg) || within(pkg, "sim") }

// library reports whether pkg is library code that other programs embed.
func library(pkg string) bool {
	if within(pkg, "node/internal") || within(pkg, "internal") {
		return false
	}
	return pkg == "" || core(pkg) || within(pkg, "node") || within(pkg, "rpc") || within(pkg, "sim")
}

func anywhere(string) bool { return true }

// within reports whether pkg is dir or one of its subdirectories.
func within(pkg, dir string) bool { return pkg == dir || strings.HasPrefix(pkg, dir+"/") }

// pass is the application of one rule to one package.
type pass struct {
	*packages.Package
	name   string      // the package's path within the module
	module string      // the module's path
	files  []*ast.File // excludes generated files
	graph  *callGraph  // covers all nodeCore packages
	leaves []string    // see Module.leaves
	report func(pos token.Pos, format string, args ...any)
}

// ban reports a forbidden construct and names its replacement.
func (p *pass) ban(pos token.Pos, rule int, what, use string) {
	p.report(pos, "%s is banned in %s; use %s (rule %d)", what, p.name, use, rule)
}

// inspect visits every syntax node of the package.
func (p *pass) inspect(visit func(ast.Node)) {
	for _, f := range p.files {
		ast.Inspect(f, func(n ast.Node) bool {
			if n != nil {
				visit(n)
			}
			return true
		})
	}
}

// used returns the package path and name of the package-level object that id refers to.
func (p *pass) used(id *ast.Ident) (pkg, name string, ok bool) {
	obj := p.TypesInfo.Uses[id]
	if obj == nil || obj.Pkg() == nil || obj.Parent() != obj.Pkg().Scope() {
		return "", "", false
	}
	return obj.Pkg().Path(), obj.Name(), true
}

// Module is the type-checked packages of a module, without their tests.
type Module struct {
	dir  string
	fset *token.FileSet
	pkgs []*packages.Package
}

// Load type-checks the module in dir.
func Load(dir string) (*Module, error) { return load(dir, "", "./...") }

// load type-checks the packages that match the patterns, as built with the given tags.
func load(dir, tags string, patterns ...string) (*Module, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	m := &Module{dir: dir, fset: token.NewFileSet()}
	m.pkgs, err = packages.Load(&packages.Config{
		Mode:       packages.LoadSyntax | packages.NeedModule,
		Dir:        dir,
		Fset:       m.fset,
		BuildFlags: []string{"-tags=" + tags},
	}, patterns...)
	if err != nil {
		return nil, fmt.Errorf("load the packages of %s: %w", dir, err)
	}
	return m, nil
}

// Check applies all rules to the module, with and without the build tag "invariants". It returns the findings sorted
// and without duplicates. Only the text checks apply to test files.
func (m *Module) Check() ([]Finding, error) {
	findings, err := checkText(m.dir)
	if err != nil {
		return nil, err
	}
	// Only ring and node have files with the tag. Loading the other packages with it would compile them a second time.
	tagged, err := load(m.dir, "invariants", "./ring/...", "./node/...")
	if err != nil {
		return nil, err
	}
	leaves := m.leaves()
	findings = slices.Concat(findings, m.applyRules(leaves), tagged.applyRules(leaves))
	slices.SortFunc(findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Text, b.Text))
	})
	return slices.Compact(findings), nil
}

// applyRules applies the rules that need syntax trees and types.
func (m *Module) applyRules(leaves []string) []Finding {
	var findings []Finding
	graph := &callGraph{}
	for _, pkg := range m.pkgs {
		if len(pkg.Errors) == 0 && nodeCore(below(pkg)) {
			graph.add(pkg)
		}
	}
	for _, pkg := range m.pkgs {
		if len(pkg.Errors) > 0 {
			findings = append(findings, Finding{pkg.PkgPath, 0, fmt.Sprintf("cannot be checked: %v", pkg.Errors[0])})
			continue
		}
		p := &pass{Package: pkg, module: pkg.Module.Path, name: below(pkg), graph: graph, leaves: leaves}
		p.report = func(pos token.Pos, format string, args ...any) {
			at := m.fset.Position(pos)
			findings = append(findings, Finding{relative(m.dir, at.Filename), at.Line, fmt.Sprintf(format, args...)})
		}
		for _, f := range pkg.Syntax {
			if !ast.IsGenerated(f) {
				p.files = append(p.files, f)
			}
		}
		for _, r := range rules {
			if r.in(p.name) {
				r.check(p)
			}
		}
	}
	return findings
}

// below returns a package's path within its module.
func below(pkg *packages.Package) string {
	return strings.TrimPrefix(strings.TrimPrefix(pkg.PkgPath, pkg.Module.Path), "/")
}

// relative returns a file's path relative to dir, with forward slashes.
func relative(dir, file string) string {
	rel, err := filepath.Rel(dir, file)
	if err != nil {
		return file
	}
	return filepath.ToSlash(rel)
}

// isChan reports whether an expression is a channel.
func (p *pass) isChan(e ast.Expr) bool {
	t := p.TypesInfo.TypeOf(e)
	if t == nil {
		return false
	}
	_, ok := t.Underlying().(*types.Chan)
	return ok
}
