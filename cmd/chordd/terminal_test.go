package main

import (
	"bytes"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/clitest"
)

// TestTerminal: what chordd prints for people fits a terminal.
func TestTerminal(t *testing.T) {
	on := func(args ...string) (int, string) {
		var out, errs bytes.Buffer
		code := run(t.Context(), environment{args: args, stdout: &out, stderr: &errs, columns: clitest.Columns})
		return code, out.String()
	}
	clitest.HelpFits(t, newRootCommand(environment{}), on)

	dir := t.TempDir()
	d := startChild(t, alone(t, "--data", dir)...)
	put(t, d.ready(t)["advertise"], "hello", "world")
	d.stop(t)
	for _, args := range [][]string{{"config", "--join", "a:1,b:2,c:3,d:4,e:5,f:6,g:7,h:8,i:9,j:10,k:11,l:12"}, {"inspect", dir}, {"version"}} {
		code, out := on(args...)
		if code != cli.ExitOK {
			t.Errorf("%q: exit code %d", args, code)
		}
		clitest.Fits(t, args, out)
	}
	var b bytes.Buffer
	printBanner(cli.Page{Writer: &b, Width: clitest.Columns}, startDevForTest(t), DefaultConfig(), false)
	clitest.Fits(t, []string{"--dev"}, b.String())
}
