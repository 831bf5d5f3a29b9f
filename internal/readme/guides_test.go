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
// a table row must all be in one section of docs/measurements.md. A row of docs/performance.md must link to that section,
// and a row of the README may quote any section that docs/performance.md links to.
func TestSummariesQuoteMeasurements(t *testing.T) {
	performance := readText(t, filepath.Join(root, "docs", "performance.md"))
	measurements := readText(t, filepath.Join(root, "docs", "measurements.md"))
	summarized := linkedFigures(performance, measurements)
	checkFigures(t, "README.md", section(readText(t, filepath.Join(root, "README.md")), "performance"),
		func(string) [][]string { return summarized })
	checkFigures(t, "docs/performance.md", performance,
		func(row string) [][]string { return linkedFigures(row, measurements) })
}

// linkedFigures returns the figures of each section of measurements that text links to.
func linkedFigures(text, measurements string) [][]string {
	var sections [][]string
	for _, m := range link.FindAllStringSubmatch(text, -1) {
		if anchor, ok := strings.CutPrefix(m[1], "measurements.md#"); ok {
			sections = append(sections, figure.FindAllString(section(measurements, anchor), -1))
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
			t.Errorf("%s has a row with the figures %q, but no linked section of docs/measurements.md has them all", name, quoted)
		}
	}
	if checked == 0 {
		t.Errorf("%s has no table of figures", name)
	}
}
