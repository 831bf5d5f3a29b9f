package lint_test

import (
	"bufio"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/chordkv/chord/internal/lint"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// loadChord type-checks this module once for all tests.
var loadChord = sync.OnceValues(func() (*lint.Module, error) { return lint.Load("../..") })

func load(t *testing.T, dir string) *lint.Module {
	t.Helper()
	module, err := lint.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	return module
}

// writeFiles returns a temporary directory with the given files.
func writeFiles(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestHouseRules(t *testing.T) {
	testtier.FullOnly(t)
	module, err := loadChord()
	if err != nil {
		t.Fatal(err)
	}
	findings, err := module.Check()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range findings {
		t.Error(f)
	}
}

// TestEachRuleReports runs the checks on a module that violates every rule. The findings must match the module's "want"
// comments exactly, so the test fails if a check stops working.
func TestEachRuleReports(t *testing.T) {
	testtier.FullOnly(t)
	const dir = "testdata/bad"
	findings, err := load(t, dir).Check()
	if err != nil {
		t.Fatal(err)
	}
	want := wanted(t, dir)
	for _, f := range findings {
		got := f.String()
		if f.Line == 0 {
			got = fmt.Sprintf("%s:1: %s", f.File, f.Text) // about the whole file
		}
		if i := slices.Index(want, got); i >= 0 {
			want = slices.Delete(want, i, i+1)
		} else {
			t.Errorf("unexpected: %s", got)
		}
	}
	for _, w := range want {
		t.Errorf("not reported: %s", w)
	}
}

// TestText generates its input, so that the repository itself contains no markers of unfinished work.
func TestText(t *testing.T) {
	testtier.FullOnly(t)
	dir := writeFiles(t, map[string]string{
		"go.mod":            "module example.com/left\n\ngo 1.26.0\n",
		"ring/doc.go":       "// Package ring is fine.\npackage ring\n",
		"node/doc.go":       "// Package node is fine.\npackage node\n",
		"ring/ring_test.go": "package ring\n\nfunc Test(t *testing.T) { synctest.Test(t, f) }\n",
		"README.md":         "Fine.\n\nTO" + "DO: finish.\n",
		".hidden.md":        "mktemp -d /tmp/chord.XX" + "XXXX\n",
	})
	got, err := load(t, dir).Check()
	if err != nil {
		t.Fatal(err)
	}
	want := []lint.Finding{
		{File: "README.md", Line: 3, Text: "TO" + "DO is banned; finish the work or file an issue"},
		{File: "ring/ring_test.go", Line: 3, Text: "do not call synctest.Test directly; use raced.Bubble"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("Check = %v, want %v", got, want)
	}
}

var (
	wantComment = regexp.MustCompile(`// want (".*)$`)
	quoted      = regexp.MustCompile(`"[^"]*"`)
)

// wanted returns the findings that the "want" comments under dir expect. Each quoted string is one finding.
func wanted(t *testing.T, dir string) []string {
	t.Helper()
	var want []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Ext(path) != ".go" {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		lines := bufio.NewScanner(f)
		for n := 1; lines.Scan(); n++ {
			comment := wantComment.FindStringSubmatch(lines.Text())
			if comment == nil {
				continue
			}
			for _, q := range quoted.FindAllString(comment[1], -1) {
				text, err := strconv.Unquote(q)
				if err != nil {
					return err
				}
				rel := strings.TrimPrefix(filepath.ToSlash(path), dir+"/")
				want = append(want, fmt.Sprintf("%s:%d: %s", rel, n, text))
			}
		}
		return lines.Err()
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(want) == 0 {
		t.Fatalf("no wanted findings in %s", dir)
	}
	return want
}
