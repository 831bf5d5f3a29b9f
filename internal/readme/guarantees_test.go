package readme

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// promise is the beginning of one in docs/internals/specification.md.
var promise = regexp.MustCompile(`(?m)^(\d+)\. \*\*`)

// TestGuaranteesAreTested: guarantees.txt names a test for every promise of the specification, and every line of it a
// promise and a test that exist.
func TestGuaranteesAreTested(t *testing.T) {
	text := readText(t, filepath.Join(root, "docs", "internals", "specification.md"))
	var numbers []string
	for _, m := range promise.FindAllStringSubmatch(text, -1) {
		numbers = append(numbers, m[1])
	}
	if len(numbers) == 0 {
		t.Fatal("no promises found")
	}
	places := slices.Concat(numbers, anchors(text))
	tested := make(map[string]bool)
	tests := make(map[string]map[string]bool) // by package
	for line := range strings.Lines(readText(t, "guarantees.txt")) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		place, test, _ := strings.Cut(strings.TrimSpace(line), " ")
		pkg, name, _ := strings.Cut(test, ".")
		if tests[pkg] == nil {
			tests[pkg] = testsOf(t, pkg)
		}
		if !tests[pkg][name] {
			t.Errorf("guarantees.txt names %q, which does not exist", test)
		}
		if !slices.Contains(places, place) {
			t.Errorf("guarantees.txt has a test of %q, which is neither a promise nor a heading of docs/internals/specification.md", place)
		}
		tested[place] = true
	}
	for _, number := range numbers {
		if !tested[number] {
			t.Errorf("guarantees.txt names no test of promise %s", number)
		}
	}
}

// testsOf returns the names of the tests of a package, by its path below root.
func testsOf(t *testing.T, pkg string) map[string]bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, pkg, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	names := make(map[string]bool)
	for _, file := range files {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range f.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil && strings.HasPrefix(fn.Name.Name, "Test") {
				names[fn.Name.Name] = true
			}
		}
	}
	return names
}
