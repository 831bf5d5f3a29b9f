package readme

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// sources returns the text of all files in the directories whose names end in ext, except for tests.
func sources(t *testing.T, ext string, dirs ...string) string {
	t.Helper()
	var all strings.Builder
	for _, dir := range dirs {
		err := filepath.WalkDir(filepath.Join(root, dir), func(path string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if d.Name() == ".git" && d.IsDir() {
				return filepath.SkipDir
			}
			if !d.IsDir() && strings.HasSuffix(path, ext) && !strings.HasSuffix(path, "_test.go") {
				all.WriteString(readText(t, path))
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all.String()
}

var (
	flagName  = regexp.MustCompile("[` (]--([a-z][a-z-]+)")
	ofOthers  = regexp.MustCompile(`(?m)^ *(?:\w+\$ )?(?:celery|curl|redis-cli|kubectl|helm|sbatch) (?:.*\\\n)*.*|valkey-cli --\w+`)
	firstCell = regexp.MustCompile("(?m)^\\| `([^`]+)` \\|")
)

// TestFlagsExist checks that every flag in a document belongs to one of the programs or scripts. It skips the
// commands of other programs.
func TestFlagsExist(t *testing.T) {
	programs, scripts := sources(t, ".go", "cmd", "internal/cli"), sources(t, ".sh", "scripts")
	for _, file := range documents(t) {
		for _, m := range flagName.FindAllStringSubmatch(ofOthers.ReplaceAllString(readText(t, file), ""), -1) {
			if name := m[1]; !strings.Contains(programs, `"`+name+`"`) && !strings.Contains(scripts, "--"+name+")") {
				t.Errorf("%s names --%s, which does not exist", file, name)
			}
		}
	}
}

// TestMessagesExist checks that the programs contain every error message that docs/operations.md explains.
func TestMessagesExist(t *testing.T) {
	programs := sources(t, ".go", "cmd", "rpc", "node", "ring", "internal/host")
	_, table, ok := strings.Cut(readText(t, filepath.Join(root, "docs", "operations.md")), "## Error messages\n")
	table, _, _ = strings.Cut(table, "\n#")
	rows := firstCell.FindAllStringSubmatch(table, -1)
	if !ok || len(rows) < 5 {
		t.Fatalf("no table of messages in docs/operations.md")
	}
	for _, m := range rows {
		if message := strings.TrimSuffix(m[1], " HOST:PORT"); !strings.Contains(programs, message) {
			t.Errorf("docs/operations.md explains %q, which no program says", message)
		}
	}
}
