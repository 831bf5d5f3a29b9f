package readme

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// TestGoExamples runs the examples of docs/go.md and compares their output with the page. They become one program that
// runs them in turn, because linking takes much longer than running.
func TestGoExamples(t *testing.T) {
	testtier.FullOnly(t)
	page := readText(t, filepath.Join(root, "docs", "go.md"))
	var program, calls, want strings.Builder
	examples := 0
	for _, b := range parseBlocks(page) {
		switch b.mark {
		case "go: program", "go: run":
			name := fmt.Sprint("example", examples)
			examples++
			program.WriteString(strings.Replace(b.text, "func run(", "func "+name+"(", 1))
			fmt.Fprintf(&calls, "if err := %s(ctx, client); err != nil { return err }\n", name)
		case "output":
			want.WriteString(b.text)
		default:
			t.Errorf("unknown mark %q", b.mark)
		}
	}
	if all := strings.Count(page, "```go\n"); examples == 0 || examples != all {
		t.Fatalf("%d of the page's %d Go blocks are marked", examples, all)
	}
	// The page tells readers to add this import where an example needs it.
	source := strings.Replace(program.String(), "import (\n", "import (\n\"errors\"\n", 1) +
		"func run(ctx context.Context, client *chord.Client) error {\n" + calls.String() + "return nil\n}\n"
	file := filepath.Join(t.TempDir(), "main.go")
	if err := os.WriteFile(file, []byte(source), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "go", "run", file)
	cmd.Dir = root
	got, err := cmd.CombinedOutput()
	if err != nil || string(got) != want.String() {
		t.Errorf("the examples printed (error: %v)\n%s\nbut the page says\n%s", err, got, want.String())
	}
}
