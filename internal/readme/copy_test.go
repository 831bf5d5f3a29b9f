package readme

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestReadmeStartsFromACopy(t *testing.T) {
	var got []string
	for _, m := range regexp.MustCompile("(?s)```sh\n(.*?)\n```").FindAllStringSubmatch(readText(t, filepath.Join(root, "README.md")), 3) {
		first, _, _ := strings.Cut(m[1], "\n")
		got = append(got, first)
	}
	if want := []string{"go run ./cmd/chordd --dev", "go test ./...", "go install ./cmd/..."}; !slices.Equal(got, want) {
		t.Errorf("the first commands are %q, want %q", got, want)
	}
}

func TestManualNeedsNoPublishedModule(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join(root, "*", "*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("found no pages (error: %v)", err)
	}
	download := regexp.MustCompile(`(go (get|install|run) |git clone |pkg\.go\.dev/)\S*chordkv\S*`)
	for _, page := range append(pages, filepath.Join(root, "README.md")) {
		if found := download.FindString(readText(t, page)); found != "" {
			t.Errorf("%s: %q does not use the reader's copy of the repository", page, found)
		}
	}
}
