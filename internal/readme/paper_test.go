package readme

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// procedure is a row of the table that leads from the Chord paper to the code.
type procedure struct{ paper, function, file string }

var (
	procedureInReadme = regexp.MustCompile(`(?m)^\| ([^|]+) \| \[([\w.]+)\]\((\S+\.go)\) \|`)
	procedureInDoc    = regexp.MustCompile(`(?m)^//\t(\S.*?) {2,}([\w.]+) {2,}(\S+\.go)$`)
)

// procedures returns the rows that pattern matches in the section "The paper in the code" of a file.
func procedures(t *testing.T, file string, pattern *regexp.Regexp) []procedure {
	t.Helper()
	_, section, _ := strings.Cut(readText(t, filepath.Join(root, file)), "# The paper in the code\n")
	section, _, _ = strings.Cut(section, "# ")
	var rows []procedure
	for _, m := range pattern.FindAllStringSubmatch(strings.ReplaceAll(section, "`", ""), -1) {
		rows = append(rows, procedure{m[1], m[2], m[3]})
	}
	return rows
}

// functionComments returns the doc comment of each function in a file. The key is Name or Receiver.Name.
func functionComments(t *testing.T, file string) map[string]string {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, file), nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	comments := make(map[string]string)
	for _, decl := range parsed.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok {
			continue
		}
		name := f.Name.Name
		if f.Recv != nil {
			name = strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") + "." + name
		}
		comments[name] = f.Doc.Text()
	}
	return comments
}

// TestPaperInTheCode checks that both copies of the table agree and cover the paper's procedures. Each function must
// exist in the named file, and its comment must contain the paper's name, so that a search for that name finds it.
func TestPaperInTheCode(t *testing.T) {
	rows := procedures(t, "README.md", procedureInReadme)
	if inDoc := procedures(t, "ring/doc.go", procedureInDoc); !slices.Equal(rows, inDoc) {
		t.Errorf("the tables differ:\nREADME.md:   %v\nring/doc.go: %v", rows, inDoc)
	}
	listed := make(map[string]bool)
	for _, row := range rows {
		name, _, _ := strings.Cut(row.paper, ",")
		listed[name] = true
		comment, ok := functionComments(t, row.file)[row.function]
		if !ok {
			t.Errorf("%s has no function %s", row.file, row.function)
		} else if !strings.Contains(comment, name) {
			t.Errorf("the comment of %s in %s does not mention %s", row.function, row.file, name)
		}
	}
	for _, name := range []string{
		"create", "join", "find_successor", "closest_preceding_node", "stabilize", "notify", "fix_fingers", "check_predecessor",
	} {
		if !listed[name] {
			t.Errorf("the table lacks %s", name)
		}
	}
}
