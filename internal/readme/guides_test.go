package readme

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestGuidesAreForUsers checks that the pages outside the manual's reference neither name a commit nor send the reader
// to a design document. Only the guarantees may link to their specification.
func TestGuidesAreForUsers(t *testing.T) {
	index, _, _ := strings.Cut(readText(t, filepath.Join(root, "docs", "README.md")), "\n## Reference\n")
	_, index, _ = strings.Cut(index, "\n## ")
	guides := regexp.MustCompile(`\(([a-z-]+\.md)\)`).FindAllStringSubmatch(index, -1)
	if len(guides) < 10 {
		t.Fatalf("the manual lists only the guides %q", guides)
	}
	misplaced := regexp.MustCompile("`[0-9a-f]{8}`|\\((?:decisions/|internals/|design\\.md)[^)#]*")
	for _, guide := range guides {
		for _, found := range misplaced.FindAllString(readText(t, filepath.Join(root, "docs", guide[1])), -1) {
			if guide[1] != "guarantees.md" || found != "(internals/specification.md" {
				t.Errorf("docs/%s mentions %s, which belongs in the reference", guide[1], found)
			}
		}
	}
}

var figure = regexp.MustCompile(`\d+(?:[.,]\d+)*`)

// TestSummariesQuoteMeasurements catches a figure that was measured again, but not updated in a summary. The figures of
// a row in the README must all be in one section of docs/performance.md. Those of a largest size must be in the section
// to which its row links.
func TestSummariesQuoteMeasurements(t *testing.T) {
	performance := readText(t, filepath.Join(root, "docs", "performance.md"))
	measurements := readText(t, filepath.Join(root, "docs", "measurements.md"))
	var sections [][]string
	for text := range strings.SplitSeq(performance, "\n#") {
		sections = append(sections, figure.FindAllString(text, -1))
	}
	checkFigures(t, "README.md", section(readText(t, filepath.Join(root, "README.md")), "performance"),
		func(string) [][]string { return sections })
	checkFigures(t, "docs/performance.md", section(performance, "largest-tested-sizes"), func(row string) [][]string {
		return append(linkedFigures(row, "#", performance), linkedFigures(row, "measurements.md#", measurements)...)
	})
}

// linkedFigures returns the figures of each section of a page that text links to. Links to that page begin with prefix.
func linkedFigures(text, prefix, page string) [][]string {
	var sections [][]string
	for _, m := range link.FindAllStringSubmatch(text, -1) {
		if anchor, ok := strings.CutPrefix(m[1], prefix); ok {
			sections = append(sections, figure.FindAllString(section(page, anchor), -1))
		}
	}
	return sections
}

// checkFigures checks that for each table row in summary, one of its sources has all figures after the first column.
func checkFigures(t *testing.T, name, summary string, sources func(row string) [][]string) {
	t.Helper()
	checked := 0
	for line := range strings.Lines(summary) {
		_, cells, _ := strings.Cut(line, " | ")
		quoted := figure.FindAllString(cells, -1)
		checked += len(quoted)
		hasAll := func(measured []string) bool {
			return !slices.ContainsFunc(quoted, func(f string) bool { return !slices.Contains(measured, f) })
		}
		if len(quoted) > 0 && !slices.ContainsFunc(sources(line), hasAll) {
			t.Errorf("%s has a row with the figures %q, but no section that it quotes has them all", name, quoted)
		}
	}
	if checked == 0 {
		t.Errorf("%s has no table of figures", name)
	}
}
