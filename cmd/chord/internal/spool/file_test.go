package spool

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestMissingDirectoryNamesItsVariables(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	t.Setenv("TMPDIR", missing)
	t.Setenv("TMP", missing)
	_, err := NewFile()
	for _, want := range []string{missing, "TMPDIR", "TMP on Windows"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error that mentions %s", err, want)
		}
	}
}
