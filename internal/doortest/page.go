package doortest

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
)

// Command is what the page says of a command: how it differs from that of the system whose clients come in, if it does.
type Command struct{ Name, Differs string }

// CheckPage fails the test if the page does not say what the commands of a front door are. With rewrite it makes the
// page say so. The place for it begins with a comment that names the package, as "./rpc/resp".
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

// list names the commands without a difference one after the other, and has a table of the others, in which those with
// the same difference share a row.
func list(system string, commands []Command) []byte {
	var same, differences []string
	names := make(map[string][]string) // by difference
	for _, c := range commands {
		name := "`" + c.Name + "`"
		if c.Differs == "" {
			if !strings.Contains(c.Name, " ") { // subcommands are for libraries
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
