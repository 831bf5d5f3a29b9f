package sim

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/input/yamlfile"
)

// maxDuration keeps all times within the 63 bits of nanoseconds, with much room.
const maxDuration = 100 * 365 * 24 * time.Hour

// validator collects problems.
type validator struct{ problems []Problem }

func (v *validator) bad(path, format string, args ...any) {
	v.problems = append(v.problems, Problem{Path: path, Message: fmt.Sprintf(format, args...)})
}

func (v *validator) oneOf(path, value string, choices ...string) bool {
	if slices.Contains(choices, value) {
		return true
	}
	if slices.Contains(choices, "") {
		choices = slices.DeleteFunc(slices.Clone(choices), func(c string) bool { return c == "" })
	}
	v.bad(path, "the value is %q, but must be one of: %s", value, strings.Join(choices, ", "))
	return false
}

func (v *validator) count(path string, value, least, most int) {
	if value < least || value > most {
		v.bad(path, "the value must be between %d and %d, but is %d", least, most, value)
	}
}

func (v *validator) fraction(path string, value float64) {
	if !(value >= 0 && value <= 1) {
		v.bad(path, "the value must be between 0 and 1, but is %v", value)
	}
}

func (v *validator) atLeastZero(path string, value float64) {
	if !(value >= 0 && value <= 1e9) {
		v.bad(path, "the value must be between 0 and 1e9, but is %v", value)
	}
}

func (v *validator) positive(path string, value float64) {
	if !(value > 0 && value <= 1e9) {
		v.bad(path, "the value must be positive and at most 1e9, but is %v", value)
	}
}

// duration checks a time that may be 0 only if least is.
func (v *validator) duration(path string, value, least time.Duration) {
	if value < least || value > maxDuration {
		v.bad(path, "the value must be between %v and %v, but is %v", least, maxDuration, value)
	}
}

// only reports the fields of a struct that are given but mean nothing for its kind, and is how each kind documents its
// fields.
func (v *validator) only(path, kind string, value any, fields ...string) {
	s := reflect.ValueOf(value)
	for i, name := range yamlfile.FieldNames(s.Type()) {
		if !s.Field(i).IsZero() && !slices.Contains(fields, name) {
			v.bad(yamlfile.Join(path, name), "this field does not apply to an entry with %q, which accepts only these fields: %s", kind, strings.Join(fields, ", "))
		}
	}
}
