package readme

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// block is a fenced code block of a document. Its mark is the comment above it, as listed in the package documentation.
type block struct{ mark, text string }

var fenced = regexp.MustCompile("(?ms)^<!-- ((?:run|go|output)[^\n]*) -->\n```\\w*\n(.*?)^```$")

func parseBlocks(text string) []block {
	var blocks []block
	for _, m := range fenced.FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, block{m[1], m[2]})
	}
	return blocks
}

var (
	varying = regexp.MustCompile(`\S*\d\S*|\b[0-9a-f]{8,}\b`)
	plural  = regexp.MustCompile(`(# \w+)s\b`)
	skipped = regexp.MustCompile(`^\s*(\d+\s|\.\.\.|$)`)
)

// shape replaces each number, address and ID in a line by "#". It also normalizes the spacing, and the plural
// after a number.
func shape(line string) string {
	words := strings.Fields(varying.ReplaceAllString(line, "#"))
	return plural.ReplaceAllString(strings.Join(words, " "), "$1")
}

// missingLines returns the lines of a sample whose shape does not occur in the output. It skips ellipses, and the
// numbered rows of tables, because which rows appear depends on random IDs.
func missingLines(sample, output string) []string {
	var shapes, missing []string
	for line := range strings.Lines(output) {
		shapes = append(shapes, shape(line))
	}
	for line := range strings.Lines(sample) {
		if !skipped.MatchString(line) && !slices.Contains(shapes, shape(line)) {
			missing = append(missing, strings.TrimSpace(line))
		}
	}
	return missing
}

func TestMissingLines(t *testing.T) {
	const output = "owner  deadbeef  127.0.0.1:7400\nhop  node\n1    0fe685bd\nfound in 1.2ms with 1 RPC\n"
	for _, c := range []struct {
		sample string
		want   []string
	}{
		{"owner 15d8df5b 127.0.0.1:7410\n\n...\nfound in 830µs with 3 RPCs\n", nil},
		{"hop  node\n2    15d8df5b  finger\n", nil},
		{"hop  server\nfound after 1.2ms\n", []string{"hop  server", "found after 1.2ms"}},
	} {
		if got := missingLines(c.sample, output); !slices.Equal(got, c.want) {
			t.Errorf("missingLines(%q) = %q, want %q", c.sample, got, c.want)
		}
	}
}
