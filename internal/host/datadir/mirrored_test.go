package datadir

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chordkv/chord/node/store"
)

// emptyData returns a new data directory without a store.
func emptyData(t *testing.T, path string) *Dir {
	dir, err := store.OpenDir(path, store.DirOptions{Random: rand.Reader, Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := dir.Close(); err != nil {
			t.Error(err)
		}
	})
	return &Dir{path: path, dir: dir}
}

func TestMirroredFile(t *testing.T) {
	const loading, open = "ab 2/0000000000000abc", "ab 3/0000000000000abc"
	mirror := string(withChecksum([]byte(loading)))
	for _, c := range []struct{ name, file, mirror, want string }{
		{"flipped bit", open + "\n\n", mirror, loading},
		{"truncated", loading[:10], mirror, loading},
		{"deleted", "", mirror, loading},
		{"corrupt mirror", loading + "\n\n", open + mirror[len(open):], loading},
		{"written by an earlier release", open + "\n", "", open},
		{"updated by an earlier release", open + "\n", mirror, open},
		{"both corrupt", "x", "x", ""},
		{"only a corrupt mirror", "", "x", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			d := emptyData(t, dir)
			for name, text := range map[string]string{restoreName: c.file, restoreName + mirrorSuffix: c.mirror} {
				if text != "" {
					write(t, filepath.Join(dir, name), text)
				}
			}
			got, err := d.recallMirrored(restoreFile)
			if string(got) != c.want || (err != nil) != (c.want == "") {
				t.Fatalf("got %q, %v, want %q", got, err, c.want)
			}
			if _, agree, _ := restoreFile.read(dir); err == nil && !agree {
				t.Error("the files were not repaired")
			}
		})
	}
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
