package main

import (
	"github.com/chordkv/chord/internal/cli"
)

// An import reads a file only as far as it reached when it was opened; see format.File.

// grown reports whether the input has data that the import does not read.
func (in *input) grown() bool { return in.extent != nil && in.extent.Grown() }

// noteGrowth warns if the input has grown. It also helps to explain an error about the input's last entry.
func (a *app) noteGrowth(in *input) {
	if in.grown() {
		a.Note("%s grew while it was being read, and only its first %s were read. To import the rest, stop the program that writes it, and import it again.",
			in.name, cli.Plural(in.size, "byte"))
	}
}

// checkLastLine fails if a growing file's extent ends inside a line, because a line that is cut can still be valid. The
// other formats mark the end of each entry.
func (in *input) checkLastLine(entries inputEntries) error {
	if !entries.LineBased() || !in.grown() || !in.extent.EndsInLine() {
		return nil
	}
	return cli.Usagef("%s is still being written, and its last line was incomplete when it was opened", in.name).
		WithHint("Wait until the file is complete, and import it again.")
}
