package cli

import (
	"encoding/csv"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// List is a flag that takes several values: with commas between them or each on a line, with spaces around them or
// not, and in quotes where one has a comma in it. Given again, it adds values.
type List struct {
	values  *[]string
	changed bool
}

var (
	_ pflag.Value      = (*List)(nil)
	_ pflag.SliceValue = (*List)(nil)
)

// NewList returns a List that fills values, and has these at first.
func NewList(values *[]string, first ...string) *List {
	*values = first
	return &List{values: values}
}

// Set implements pflag.Value.
func (l *List) Set(text string) error {
	r := csv.NewReader(strings.NewReader(text))
	r.TrimLeadingSpace, r.FieldsPerRecord = true, -1
	lines, err := r.ReadAll()
	if err != nil {
		return err
	}
	var values []string
	for _, v := range slices.Concat(lines...) {
		if v = strings.TrimSpace(v); v != "" { // it is behind a comma at the end
			values = append(values, v)
		}
	}
	if len(values) == 0 && text != "" {
		return errors.New("the value must be a comma-separated list with at least one item")
	}
	if l.changed {
		values = append(*l.values, values...)
	}
	*l.values, l.changed = values, true
	return nil
}

// Type implements pflag.Value, with the name that pflag has for a list of texts.
func (l *List) Type() string { return "stringSlice" }

// String implements pflag.Value.
func (l *List) String() string {
	if len(*l.values) == 0 {
		return ""
	}
	return "[" + strings.Join(*l.values, ",") + "]"
}

// Append implements pflag.SliceValue.
func (l *List) Append(value string) error {
	*l.values = append(*l.values, value)
	return nil
}

// Replace implements pflag.SliceValue.
func (l *List) Replace(values []string) error {
	*l.values = values
	return nil
}

// GetSlice implements pflag.SliceValue.
func (l *List) GetSlice() []string { return *l.values }

// SpacedNumbers is a list of numbers, a flag of pflag, that may have spaces around them too.
type SpacedNumbers struct {
	pflag.Value
	pflag.SliceValue
}

// Set implements pflag.Value.
func (n SpacedNumbers) Set(text string) error {
	parts := strings.Split(text, ",")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return n.Value.Set(strings.Join(parts, ","))
}
