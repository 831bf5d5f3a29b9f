package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/clitest"
)

func TestUnfilledFlags(t *testing.T) {
	w := newWorld()
	clitest.RefusesUnfilled(t, newRoot(w.app), func(args ...string) (int, string) {
		code := w.chord(t, args...)
		return code, w.err.String()
	})
}

// TestUnfilledArguments: keys and values may be anything, but not what names a file, a person or an address.
func TestUnfilledArguments(t *testing.T) {
	w := newWorld()
	w.must(t, "put", "k", "")
	w.must(t, "put", "${k}", "null")
	for _, args := range [][]string{
		{"import", ""},
		{"export", ""},
		{"export", "${FILE}"},
		{"backup", ""},
		{"backup", "{{ dir }}"},
		{"login", ""},
		{"login", "<no value>:7400"},
		{"revoke", ""},
		{"revoke", "null"},
		{"context", "use", ""},
		{"context", "remove", "undefined"},
		{"incr", "k", ""},
	} {
		if code := w.chord(t, args...); code != cli.ExitUsage {
			t.Errorf("%q: exit code %d, %s%s", args, code, w.out.String(), w.err.String())
		}
	}
}

// full is a disk without room.
type full struct{}

func (full) Write([]byte) (int, error) { return 0, errors.New("no space left on device") }

// TestFullOutput: a command whose output could not be written has failed, whether it prints data, a table or a word.
func TestFullOutput(t *testing.T) {
	w := newWorld()
	w.must(t, "put", "k", "v")
	for _, line := range []string{"get k", "get k -o json", "put k v", "ttl k", "version", "ring", "status", "lookup k", "export", "del k", "--help", "--version", "completion bash", "mput a=b"} {
		w.Stdout = full{}
		if code := w.chord(t, strings.Fields(line)...); code == cli.ExitOK || !strings.Contains(w.err.String(), "no space left") {
			t.Errorf("%s: exit code %d, %s", line, code, w.err.String())
		}
	}
}
