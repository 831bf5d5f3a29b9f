package yamlfile_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/input/yamlfile"
)

type file struct {
	Items []struct{ Rate int }
}

func decode(text string) string {
	problems := yamlfile.Format{}.Decode([]byte(text), &file{}).Problems
	return (&yamlfile.Error{File: "f", Text: []byte(text), Problems: problems}).Error()
}

// lines formats n lines with their own number and the next one.
func lines(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format+"\n", i, i+1)
	}
	return b.String()
}

func TestLimits(t *testing.T) {
	var indented strings.Builder
	for i := range 40 {
		indented.WriteString(strings.Repeat(" ", i) + "a:\n")
	}
	for name, test := range map[string]struct{ text, want string }{
		"size":           {strings.Repeat("#", yamlfile.MaxBytes+1), "limit of 4 MiB"},
		"brackets":       {"items: " + strings.Repeat("[", 100), "limit of 32 levels"},
		"braces":         {strings.Repeat("{a: ", 33), "limit of 32 levels"},
		"dashes":         {strings.Repeat("- ", 100), "limit of 32 levels"},
		"explicit keys":  {strings.Repeat("? ", 100), "limit of 32 levels"},
		"indentation":    {indented.String(), "limit of 32 levels"},
		"fields":         {lines(1001, "a%d: %d"), "limit of 1000 fields"},
		"name":           {strings.Repeat("a", 81) + ": 1", "limit of 80 bytes"},
		"tags":           {strings.Repeat("!a ", 50_001), "anchors and tags"},
		"doubled merges": {"items:\n- &w0 {rate: 1}\n" + lines(35, "- &w%[2]d {<<: [*w%[1]d, *w%[1]d]}"), "aliases expand"},
	} {
		if got := decode(test.text); !strings.Contains(got, test.want) || len(got) > 1000 {
			t.Errorf("%s: got %.1000q, want a short error with %q", name, got, test.want)
		}
	}
}

func TestLongFilesAreWithinLimits(t *testing.T) {
	for _, text := range []string{
		"items:\n" + lines(2000, "- rate: %d # %d"),
		"items:\n  - &a {rate: 1}\n" + lines(2000, "  - {<<: *a, rate: %d} # %d"),
		`{"items": [` + strings.Repeat(`{"rate": 1}, `, 2000) + "{}]}",
	} {
		if got := decode(text); got != "" {
			t.Errorf("%.40q: %s", text, got)
		}
	}
}

func TestErrorsAreClipped(t *testing.T) {
	got := decode(`{"items": [` + strings.Repeat(`{"rate": 1}, `, 50) + strings.Repeat(`{"rate": x}, `, 899) + `{"rate": x}]}`)
	shown := strings.Split(got, "\n")
	if len(got) > 10_000 || shown[len(shown)-1] != "and 880 more" || shown[1][strings.Index(shown[2], "^")] != 'x' {
		t.Errorf("got %d bytes, want 20 problems with carets below their values:\n%.2000s", len(got), got)
	}
	if got := decode("items: [{rate: " + strings.Repeat("x", 100_000) + "}]"); len(got) > 1000 || !strings.Contains(got, "must be a whole number") {
		t.Errorf("got %d bytes for a long value: %.1000s", len(got), got)
	}
}
