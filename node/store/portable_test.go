package store

import (
	"bytes"
	"go/build"
	"os"
	"testing"
)

// A higher version needs a new data format, because the released programs could not open the directory.
func TestPebbleFormatIsReleased(t *testing.T) {
	if got, want := int(pebbleFormat), 24; got != want {
		t.Errorf("got version %d of Pebble's format, want %d", got, want)
	}
}

// These constants work on Linux with the Pebble in go.mod, so only the source shows the mistake.
func TestNoUnportableConstants(t *testing.T) {
	macOS := build.Default
	macOS.GOOS = "darwin"
	pkg, err := macOS.ImportDir(".", 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range pkg.GoFiles {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for name, problem := range map[string]string{
			"pebble.FormatNewest": "depends on the Pebble that an embedding program selects",
			"unix.MADV_DONTNEED":  "frees no memory on macOS",
		} {
			if bytes.Contains(source, []byte(name)) {
				t.Errorf("%s uses %s, which %s", file, name, problem)
			}
		}
	}
}
