package rehearsal

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/input/yamlfile"
)

var ringFormat = yamlfile.Format{
	Empty:      "the file is empty; it must list at least one server, as in servers: [{addr: a}]",
	Prose:      []string{"assumed", "version"},
	EmptyLists: true, // users delete the entries under "assumed"
}

// groupedNumber matches a large field whose value has thousands separators, at which YAML would end the value if it
// stands between braces.
var groupedNumber = regexp.MustCompile(`(?m)\b(records|bytes|reads|writes): +[1-9]\d{0,2}(,\d{3})+ *(,[ a-z]|[}#]|$)`)

var separator = regexp.MustCompile(`,\d`)

// fieldInError matches the field with which an error of Validate begins.
var fieldInError = regexp.MustCompile(`^(\w+\[\d+\]: )?[a-z-]+`)

// ParseRing decodes and validates the YAML form of a Ring. Omitted settings have chordd's defaults.
func ParseRing(text []byte) (*Ring, error) {
	ungrouped := groupedNumber.ReplaceAllFunc(text, func(field []byte) []byte {
		return separator.ReplaceAllFunc(field, func(s []byte) []byte { return bytes.Replace(s, []byte(","), []byte("_"), 1) })
	})
	r := defaultRing()
	decoded := ringFormat.Decode(ungrouped, r)
	problems := decoded.Problems
	if err := r.Validate(); err != nil && len(problems) == 0 {
		for message := range strings.SplitSeq(err.Error(), "\n") {
			line, column := decoded.Locate(strings.Replace(fieldInError.FindString(message), ": ", ".", 1))
			problems = append(problems, yamlfile.Problem{Message: message, Line: line, Column: column})
		}
	}
	if len(problems) > 0 {
		slices.SortStableFunc(problems, func(a, b yamlfile.Problem) int { return a.Line - b.Line })
		return nil, &yamlfile.Error{File: "ring.yaml", Text: text, Problems: problems}
	}
	return r, nil
}
