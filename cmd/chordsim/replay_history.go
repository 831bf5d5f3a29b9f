package main

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/proof"
)

// judgedJSON is what replay prints of a history with -o json.
type judgedJSON struct {
	File  string     `json:"file"`
	Kind  string     `json:"kind"` // history
	Key   string     `json:"key"`
	Notes int        `json:"notes"`
	Rule  proof.Rule `json:"rule,omitempty"`  // that is broken
	Wrong []int      `json:"wrong,omitempty"` // numbers of the notes that cannot both be right, from 0 on
}

// isHistory tells the notes about a key from a scenario, also if the file has lost its text.
func isHistory(file string, text []byte) bool {
	return filepath.Ext(file) == ".history" || proof.IsHistory(text)
}

// replayHistory judges the notes about a key again, or looks for a simulated run like theirs.
func (a *app) replayHistory(ctx context.Context, file string, text []byte, wire float64, search bool) error {
	h, err := proof.ParseHistory(text)
	if err != nil {
		return cli.Usagef("%s: %v", file, err)
	}
	wrong := h.Judge()
	if search && wrong != nil {
		return a.searchLike(ctx, h, wire)
	}
	return a.judged(file, h, wrong)
}

// judged tells what is wrong with a history, and why. It returns an error if something is.
func (a *app) judged(file string, h *proof.History, wrong *proof.Wrong) error {
	verdict := judgedJSON{File: file, Kind: "history", Key: h.Key, Notes: len(h.Notes)}
	if wrong != nil {
		verdict.Rule, verdict.Wrong = wrong.Rule, []int{slices.Index(h.Notes, wrong.A), slices.Index(h.Notes, wrong.B)}
	}
	switch {
	case a.JSON():
		if err := a.PrintJSON(verdict); err != nil {
			return err
		}
	case wrong != nil:
		a.Printf("%s\n", draw(h, wrong, a.StyleFor(a.StdoutTTY)))
	default:
		a.Printf("%s: the history is consistent (%s)\n", file, cli.Plural(int64(len(h.Notes)), "record"))
	}
	if wrong == nil {
		return nil
	}
	f := &cli.Failure{Exit: cli.ExitUnhealthy, Code: "CHECK_FAILED", Message: file + ": the history is not linearizable"}
	return f.WithHint("To search for a simulated run that also fails: %s", replayLine([]string{file, "--search"}))
}
