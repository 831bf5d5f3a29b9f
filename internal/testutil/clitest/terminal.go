package clitest

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// Columns is how wide the terminals of tests are.
const Columns = 80

// escapes are what colors text, and what a progress bar clears its line with.
var escapes = regexp.MustCompile("\x1b\\[[0-9;]*[a-zA-Z]|.*\r")

// Fits fails for lines that a command has printed on a terminal, and that are wider than it. A word may be.
func Fits(t *testing.T, args []string, printed string) {
	t.Helper()
	for line := range strings.Lines(printed) {
		line = escapes.ReplaceAllString(strings.TrimRight(line, "\n"), "")
		if n := utf8.RuneCountInString(line); n > Columns && strings.Contains(strings.TrimSpace(line), " ") {
			t.Errorf("%s: %d columns:\n%s", strings.Join(args, " "), n, line)
		}
	}
}

// HelpFits does that with the help of all commands below root. run executes a command line.
func HelpFits(t *testing.T, root *cobra.Command, run func(args ...string) (exit int, stdout string)) {
	t.Helper()
	var try func(cmd *cobra.Command)
	try = func(cmd *cobra.Command) {
		for _, flag := range []string{"--help", "--help-all"} {
			args := append(strings.Fields(cmd.CommandPath())[1:], flag)
			exit, stdout := run(args...)
			if exit != 0 || !strings.Contains(stdout, "Usage:") {
				t.Errorf("%q: exit code %d\n%s", args, exit, stdout)
			}
			Fits(t, args, stdout)
		}
		for _, c := range cmd.Commands() {
			try(c)
		}
	}
	try(root)
}
