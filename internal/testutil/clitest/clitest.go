package clitest

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// usage is the exit code of a command line that cannot work.
const usage = 2

// RefusesUnfilled gives each flag of each command below root an empty value, and values that nobody has filled in. run
// executes a command line.
func RefusesUnfilled(t *testing.T, root *cobra.Command, run func(args ...string) (exit int, stderr string)) {
	t.Helper()
	tried := 0
	var try func(cmd *cobra.Command)
	try = func(cmd *cobra.Command) {
		path := strings.Fields(cmd.CommandPath())[1:]
		flags := func(f *pflag.Flag) {
			for value, cause := range map[string]string{"": "is empty", "${VAR}": "placeholder", "{{ .Values.x }}": "placeholder", "<no value>": "placeholder", "null": "placeholder"} {
				if !testtier.Full() && value != "" && value != "${VAR}" {
					continue // one function recognizes all placeholders
				}
				args := append(path[:len(path):len(path)], "--"+f.Name+"="+value)
				if exit, stderr := run(args...); exit != usage || !strings.Contains(stderr, "--"+f.Name) || !strings.Contains(stderr, cause) {
					t.Errorf("%q: exit code %d, %s, want %q", args, exit, stderr, cause)
				}
				tried++
			}
		}
		cmd.LocalFlags().VisitAll(flags)
		if testtier.Full() { // the quick tier tries an inherited flag only on the command that defines it
			cmd.InheritedFlags().VisitAll(flags)
		}
		for _, c := range cmd.Commands() {
			try(c)
		}
	}
	try(root)
	if tried < 100 {
		t.Errorf("%d values were tried: the flags are not found", tried)
	}
}
