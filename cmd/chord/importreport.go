package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
)

// noteLeftOut names what of a file the ring has no place for.
func (a *app) noteLeftOut(leftOut map[string]int64) {
	if len(leftOut) > 0 {
		a.Note("Left out: %s", describeLeftOut(leftOut))
	}
}

func describeLeftOut(leftOut map[string]int64) string {
	var all []string
	for _, what := range slices.Sorted(maps.Keys(leftOut)) {
		all = append(all, fmt.Sprintf("%s (%s)", format.DescribeLeftOut(what), cli.GroupDigits(leftOut[what])))
	}
	return strings.Join(all, ", ")
}

// reportImport prints what became of the lines.
func (a *app) reportImport(r importResult, unit string, took time.Duration, checkpoint string, complete bool) error {
	rate := float64(r.Acknowledged) / max(took.Seconds(), 1e-9)
	if a.JSON() {
		return a.PrintJSON(struct {
			importResult
			ElapsedNS      int64   `json:"elapsed_ns"`
			LinesPerSecond float64 `json:"lines_per_second"`
			Complete       bool    `json:"complete"`
		}{r, int64(took), rate, complete})
	}
	a.Printf("%s: %s acknowledged, %s failed, %s skipped, in %s (%s/s)\n", cli.Plural(r.Lines, unit), cli.GroupDigits(r.Acknowledged),
		cli.GroupDigits(r.Failed), cli.GroupDigits(r.Skipped), roundDuration(took), cli.GroupDigits(int64(rate)))
	for _, code := range slices.Sorted(maps.Keys(r.Errors)) {
		a.Printf("  %-16s %s\n", code, cli.GroupDigits(r.Errors[code]))
	}
	a.printDatabases(r.Databases)
	a.noteLeftOut(r.LeftOut)
	if !complete && checkpoint != "" {
		a.Note("Progress is saved in %s. Run the same command with --resume to send the rest.", checkpoint)
	}
	return nil
}

// importError is the error of an import that did not do all.
func importError(r importResult, stopped error, checkpoint string) error {
	again := "the same command with --resume"
	if checkpoint == "" {
		again = "the same command again"
	}
	switch {
	case errors.Is(stopped, errTooManyFailures):
		return &cli.Failure{
			Exit: cli.ExitOther, Code: "INCOMPLETE", Retryable: true,
			Message: fmt.Sprintf("import stopped: %s failed", cli.Plural(r.Failed, "line")),
			Hint:    `Check the ring with "chord ring", then run ` + again + ".",
		}
	case stopped != nil:
		return stopped
	case r.Failed > 0:
		hint := "Run " + again + " to retry them."
		if r.Errors["INVALID"] == r.Failed {
			hint = "Correct the errors above first, because a retry would fail in the same way."
		}
		return &cli.Failure{
			Exit: cli.ExitOther, Code: "INCOMPLETE", Retryable: true,
			Message: fmt.Sprintf("import incomplete: %s failed", cli.Plural(r.Failed, "line")),
			Hint:    hint,
		}
	}
	return nil
}

// maxReports is how many bad or failed lines are shown one by one.
const maxReports = 10

// badLines shows the first bad or failed lines on stderr.
type badLines struct {
	a    *app
	mu   sync.Mutex
	left int
}

// report prints an error as it is, with its position. The caller passes an error of the ring through explain first.
func (b *badLines) report(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.left--; b.left >= 0 {
		b.a.Note("%s%s", b.a.clearLine(), err.Error())
	} else if b.left == -1 {
		b.a.Note("%sFurther errors are counted but not shown.", b.a.clearLine())
	}
}

// clearLine removes what a progress bar has drawn on the line.
func (a *app) clearLine() string {
	if a.progressTo() == nil {
		return ""
	}
	return "\r\x1b[K"
}
