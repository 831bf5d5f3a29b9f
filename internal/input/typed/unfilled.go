package typed

import (
	"errors"
	"fmt"
	"regexp"
)

// errEmpty is for what a script passes on from a variable that it has never set.
var errEmpty = errors.New("the value is empty, perhaps because a variable is unset; give a value or omit the setting")

// unfilled is what templates, shells and programs leave where they had no value: a part of the text that only they
// understand, or their word for nothing as the whole text, as an element of a list or as a host.
var unfilled = regexp.MustCompile(`\$\{[^{}]*\}|\$\([A-Za-z_][A-Za-z0-9_.-]*\)|\{\{.*?\}\}|<no value>|<nil>|` +
	`(?:^|,\s*)(null|undefined|None|\[object Object\]|\$[A-Z_][A-Z0-9_]*)(?:$|\s*,|:)`)

// Given refuses a value that a script or a template was to fill in, and has not.
func Given(value string) error {
	if value == "" {
		return errEmpty
	}
	return filled(value)
}

func filled(value string) error {
	found := unfilled.FindStringSubmatch(value)
	if found == nil {
		return nil
	}
	left := found[0]
	if found[1] != "" {
		left = found[1]
	}
	return fmt.Errorf("%s looks like a placeholder that a script or template did not fill in", left)
}
