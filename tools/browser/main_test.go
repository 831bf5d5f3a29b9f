package browser_test

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/chordkv/chord/tools/browser"
)

// dir is the temporary directory for the compiled programs.
var dir string

func TestMain(m *testing.M) {
	var err error
	if dir, err = os.MkdirTemp("", "browser-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

var program = sync.OnceValues(func() (string, error) { return browser.Build(dir) })

// ring starts a ring for one test.
func ring(t *testing.T, args ...string) *browser.Ring {
	t.Helper()
	chromium(t)
	p, err := program()
	if err != nil {
		t.Fatal(err)
	}
	r, err := browser.Start(p, append(slices.Clone(browser.Free), args...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Stop)
	return r
}

// tab opens a page. The test fails if the page logs an error to the console.
func tab(t *testing.T, page string, width, height int64) *browser.Tab {
	t.Helper()
	chromium(t)
	b, err := browser.Open(width, height)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	complaints := b.Complaints()
	t.Cleanup(func() {
		for _, text := range complaints() {
			t.Errorf("console: %s", text)
		}
	})
	must(t, b.Go(page))
	return b
}

func chromium(t *testing.T) {
	t.Helper()
	if browser.Installed() == "" {
		t.Skip("chromium is not installed")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
