package released

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var pin = flag.Bool("pin", false, "add the current commands, flags and metrics to the lists of released ones")

// fileOf returns the path of a list, as seen from a package two levels below the root of the module.
func fileOf(list string) string { return "../../internal/released/testdata/" + list + ".txt" }

// List returns the lines of a list in testdata.
func List(t *testing.T, list string) []string {
	t.Helper()
	text, err := os.ReadFile(fileOf(list))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// Check fails the test if current lacks a line of the list. With -pin, it then replaces the list by current, so a list
// can only grow.
func Check(t *testing.T, list string, current []string) {
	t.Helper()
	for _, line := range List(t, list) {
		if !slices.Contains(current, line) {
			t.Errorf("%q was released, but no longer exists", line)
		}
	}
	if !*pin || t.Failed() {
		return
	}
	text := strings.Join(slices.Sorted(slices.Values(current)), "\n") + "\n"
	if err := os.WriteFile(fileOf(list), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// CheckCommands fails the test if a program lacks a released command, alias or flag.
func CheckCommands(t *testing.T, root *cobra.Command) {
	t.Helper()
	Check(t, root.Name(), describe(root))
}

// describe returns a line for each command, alias and flag. A flag that subcommands inherit follows "...".
func describe(cmd *cobra.Command) []string {
	lines := []string{cmd.CommandPath()}
	for _, alias := range cmd.Aliases {
		lines = append(lines, cmd.Parent().CommandPath()+" "+alias)
	}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		path, value := cmd.CommandPath(), ""
		if cmd.PersistentFlags().Lookup(f.Name) != nil {
			path += " ..."
		}
		if f.NoOptDefVal == "" {
			value = " VALUE"
		}
		lines = append(lines, path+" --"+f.Name+value)
		if f.Shorthand != "" {
			lines = append(lines, path+" -"+f.Shorthand+value+" is --"+f.Name)
		}
	})
	for _, sub := range cmd.Commands() {
		lines = append(lines, describe(sub)...)
	}
	return lines
}
