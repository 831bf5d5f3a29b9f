package web_test

import (
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/chordkv/chord/internal/observe/dash/web"
)

// TestLibraries compares the libraries with the list of what their registry serves: changed by hand, they would be
// nobody's.
func TestLibraries(t *testing.T) {
	list, err := os.ReadFile("lib/list")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{}
	for line := range strings.Lines(string(list)) {
		if f := strings.Fields(line); len(f) == 4 && f[0] != "#" {
			want[f[0]] = f[3]
		}
	}
	files, err := fs.ReadDir(web.Files, "lib")
	if err != nil {
		t.Fatal(err)
	}
	if len(files) != len(want) {
		t.Errorf("lib has %d files, its list %d", len(files), len(want))
	}
	for _, f := range files {
		text, err := fs.ReadFile(web.Files, path.Join("lib", f.Name()))
		if err != nil {
			t.Fatal(err)
		}
		if sum := sha256.Sum256(text); hex.EncodeToString(sum[:]) != want[f.Name()] {
			t.Errorf("lib/%s has the hash %x, its list %s", f.Name(), sum, want[f.Name()])
		}
	}
}

// imported matches what a module imports, and markup what turns text into markup or code.
var (
	imported  = regexp.MustCompile(`(?m)^(?:import|export) [^;]*?from "([^"]+)"`)
	markup    = regexp.MustCompile(`\b(innerHTML|outerHTML|insertAdjacentHTML|dangerouslySetInnerHTML|srcdoc|document\.write|eval\(|new Function)`)
	elsewhere = regexp.MustCompile(`(?:src|href|url\(|fetch\()\W{0,2}(?:https?:)?//`)
)

// TestModules checks that the page needs nothing but these files, and that no text can become markup in it.
func TestModules(t *testing.T) {
	files, err := fs.Glob(web.Files, "*.*")
	if err != nil || len(files) < 10 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	names := map[string]string{"preact": "lib/preact.mjs", "preact/hooks": "lib/hooks.mjs", "htm": "lib/htm.mjs"}
	for _, name := range files {
		text, err := fs.ReadFile(web.Files, name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range imported.FindAllStringSubmatch(string(text), -1) {
			file := strings.TrimPrefix(m[1], "chord/")
			if lib, ok := names[file]; ok {
				file = lib
			}
			if _, err := fs.Stat(web.Files, file); err != nil {
				t.Errorf("%s imports %s: %v", name, m[1], err)
			}
		}
		for i, line := range strings.Split(string(text), "\n") {
			if n := utf8.RuneCountInString(line); n > 120 && path.Ext(name) == ".js" {
				t.Errorf("%s:%d has %d characters, want at most 120: people read this in their browsers", name, i+1, n)
			}
		}
		if found := markup.FindString(string(text)); found != "" {
			t.Errorf("%s uses %s: keys and values are other people's text", name, found)
		}
		if found := elsewhere.FindString(string(text)); found != "" {
			t.Errorf("%s loads from elsewhere: %s", name, found)
		}
	}
}
