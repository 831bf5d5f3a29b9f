package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
)

// This file implements "chord import --strict".

// errUnterminated applies only to TSV. A cut line of JSON is malformed, and spreadsheets often omit the last newline.
var errUnterminated = errors.New("the last line has no newline at its end, so its value may be truncated")

// checkNothingLost fails if a pass over the whole input has found live data that an import leaves out.
func checkNothingLost(leftOut map[string]int64) error {
	lost := maps.Clone(leftOut)
	maps.DeleteFunc(lost, func(label string, _ int64) bool { return !format.LosesData(label) })
	if len(lost) == 0 {
		return nil
	}
	return strictFailure("the import would leave out: "+describeLeftOut(lost), "Nothing was sent. To import the rest, omit --strict.")
}

// eachStrictly is like Each, but stops at the first entry that loses data. A pipe cannot be checked in advance.
func (e inputEntries) eachStrictly(emit func(format.Entry) error) error {
	return e.Each(func(entry format.Entry) error {
		if i := slices.IndexFunc(entry.LeftOut, format.LosesData); i >= 0 {
			return strictFailure(fmt.Sprintf("%s: the import would leave out: %s", entry.Position(), format.DescribeLeftOut(entry.LeftOut[i])),
				"All earlier entries were sent. To import the rest, omit --strict.")
		}
		return emit(entry)
	})
}

// checkNotGrown fails if the input has data that the import does not read.
func (in *input) checkNotGrown() error {
	if !in.grown() {
		return nil
	}
	return strictFailure("import incomplete: "+in.name+" is still being written", "Wait until the file is complete, and import it again.")
}

func strictFailure(message, hint string) error {
	return &cli.Failure{Exit: cli.ExitOther, Code: "INCOMPLETE", Message: message, Hint: hint}
}
