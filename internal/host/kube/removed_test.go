package kube

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chordkv/chord/node/store"
)

func openDir(t *testing.T, path string) *store.Dir {
	t.Helper()
	dir, err := store.OpenDir(path, store.DirOptions{Random: rand.Reader, Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestReuseVolume checks that data is deleted only after a completed leave that scaling down caused, and only for
// another pod.
func TestReuseVolume(t *testing.T) {
	for _, c := range []struct {
		name              string
		note, left        bool
		uid               string
		emptied, noteKept bool
	}{
		{name: "a member", uid: "new"},
		{name: "after chord leave", left: true, uid: "new"},
		{name: "a restarted container", note: true, left: true, uid: "old", noteKept: true},
		{name: "an unfinished leave", note: true, uid: "new"},
		{name: "scaled up", note: true, left: true, uid: "new", emptied: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := t.TempDir()
			dir := openDir(t, path)
			before := dir.Identity().Process
			if c.left {
				if err := dir.Keep("left", nil); err != nil {
					t.Fatal(err)
				}
			}
			if c.note {
				if err := noteRemoved(path, "old"); err != nil {
					t.Fatal(err)
				}
			}
			if c.emptied {
				if _, err := ReuseVolume(path, c.uid); err == nil {
					t.Error("emptied a directory that is in use")
				}
			}
			dir.Close()

			if emptied, err := ReuseVolume(path, c.uid); emptied != c.emptied || err != nil {
				t.Fatalf("got emptied=%v, %v, want %v", emptied, err, c.emptied)
			}
			for name, want := range map[string]bool{removedName: c.noteKept, "left": c.left && !c.emptied} {
				if _, err := os.Stat(filepath.Join(path, name)); (err == nil) != want {
					t.Errorf("%s: got %v, want exists=%v", name, err, want)
				}
			}
			dir = openDir(t, path)
			defer dir.Close()
			if isNew := dir.Identity().Process != before; isNew != c.emptied {
				t.Errorf("got a new identity: %v, want %v", isNew, c.emptied)
			}
		})
	}
}
