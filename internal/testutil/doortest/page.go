package doortest

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
)

// Command is one entry in a documentation page's list of commands. Differs describes how the command differs from Redis
// or memcached, and is empty if it behaves the same.
type Command struct{ Name, Differs string }

// CheckPage fails the test if the documentation page's list of commands is out of date. With rewrite, it updates the
// page instead. The list starts at a marker comment that names pkg, such as "./rpc/resp".
func CheckPage(t *testing.T, pkg, system string, commands []Command, rewrite bool) {
	t.Helper()
	page := "../../docs/" + strings.ToLower(system) + ".md" // relative to the package under test
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	command := "go test " + pkg + " -run TestPage -rewrite"
	begin, end := []byte("<!-- made by: "+command+" -->\n"), []byte("<!-- end -->\n")
	before, rest, ok := bytes.Cut(text, begin)
	old, after, ok2 := bytes.Cut(rest, end)
	if !ok || !ok2 {
		t.Fatalf("%s has no marker for the list of %s commands", page, system)
	}
	made := list(system, commands)
	switch {
	case bytes.Equal(old, made):
	case !rewrite:
		t.Errorf("the list of commands in %s is out of date; run: %s", page, command)
	default:
		if err := os.WriteFile(page, bytes.Join([][]byte{before, begin, made, end, after}, nil), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// list renders the compatible commands as a paragraph and the others as a table. Commands with the same difference
// share a row.
func list(system string, commands []Command) []byte {
	var same, differences []string
	names := make(map[string][]string) // by difference
	for _, c := range commands {
		name := "`" + c.Name + "`"
		if c.Differs == "" {
			if !strings.Contains(c.Name, " ") { // subcommands are omitted, because mostly client libraries use them
				same = append(same, name)
			}
			continue
		}
		if names[c.Differs] == nil {
			differences = append(differences, c.Differs)
		}
		names[c.Differs] = append(names[c.Differs], name)
	}
	out := new(bytes.Buffer)
	fmt.Fprintf(out, "\nThese commands behave as in %s:", system)
	width := out.Len() - 1
	for i, name := range same {
		if i < len(same)-1 {
			name += ","
		} else {
			name += "."
		}
		if width += 1 + len(name); width <= 120 {
			out.WriteString(" " + name)
		} else {
			out.WriteString("\n" + name)
			width = len(name)
		}
	}
	fmt.Fprintf(out, "\n\n| Command | Difference from %s |\n|---|---|\n", system)
	for _, d := range differences {
		fmt.Fprintf(out, "| %s | %s |\n", strings.Join(names[d], ", "), strings.ReplaceAll(d, "|", `\|`))
	}
	out.WriteString("\n")
	return out.Bytes()
}
