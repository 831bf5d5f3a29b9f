package spoil

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Tally counts the outcomes of an enumeration, by the Pattern of the damaged file.
type Tally map[string]map[string]int

// Add counts one case.
func (t Tally) Add(name, outcome string) {
	pattern := Pattern(name)
	if t[pattern] == nil {
		t[pattern] = make(map[string]int)
	}
	t[pattern][outcome]++
}

// String returns the total, and a line for each kind of file.
func (t Tally) String() string {
	var lines strings.Builder
	total := 0
	for _, pattern := range slices.Sorted(maps.Keys(t)) {
		fmt.Fprintf(&lines, "\n%-40s", pattern)
		for _, outcome := range slices.Sorted(maps.Keys(t[pattern])) {
			fmt.Fprintf(&lines, "  %s: %d", outcome, t[pattern][outcome])
			total += t[pattern][outcome]
		}
	}
	return fmt.Sprintf("%d cases%s", total, &lines)
}
