package format

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Every pass over a File returns the same bytes, or fails before it returns a byte that differs.
func TestFileIsAFixedExtent(t *testing.T) {
	text := strings.Repeat("0123456", blockBytes/3)
	for _, test := range []struct {
		name, next string
		want       error
		grown      bool
	}{
		{"unchanged", text, nil, false},
		{"appended", text + "more", nil, true},
		{"truncated", text[:len(text)-1], errChanged, false},
		{"overwritten", text[:blockBytes] + "x" + text[blockBytes+1:], errChanged, false},
	} {
		path := filepath.Join(t.TempDir(), "input")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		opened, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		f, err := NewFile(opened)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if got, err := io.ReadAll(f); err != nil || string(got) != text {
			t.Fatalf("the first pass has read %d bytes: %v", len(got), err)
		}
		_, err = f.Seek(0, io.SeekStart)
		if err = errors.Join(err, os.WriteFile(path, []byte(test.next), 0o600)); err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(f)
		if !errors.Is(err, test.want) || !strings.HasPrefix(text, string(got)) || err == nil && len(got) != len(text) || f.Grown() != test.grown {
			t.Errorf("%s: read %d of %d bytes, grown: %v, error: %v", test.name, len(got), len(text), f.Grown(), err)
		}
	}
}
