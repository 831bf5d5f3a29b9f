package datadir

import (
	"os"
	"path/filepath"
	"testing"
)

func TestEmptyIfLeftKeepsSystemFiles(t *testing.T) {
	dir := t.TempDir()
	stays := map[string]bool{leftName: false, "chord.json": false, "kept": true, "lost+found": true, "System Volume Information": true}
	for name := range stays {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if emptied, err := EmptyIfLeft(dir, "kept"); err != nil || !emptied {
		t.Fatalf("got %v, %v; want true", emptied, err)
	}
	for name, want := range stays {
		if _, err := os.Stat(filepath.Join(dir, name)); (err == nil) != want {
			t.Errorf("%s: got %v, want the file to exist: %v", name, err, want)
		}
	}
}
