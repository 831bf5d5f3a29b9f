package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/plaintext"
	"github.com/chordkv/chord/internal/input/yamlfile"
	"github.com/chordkv/chord/sim"
)

const replayLong = `Replay a failure that "chordsim explore" or "chordsim seeds" saved as a drill or scenario file. The exit
code is 9 if a correctness check still fails, and 0 otherwise.

FILE can also be a history file, which lists the operations on one key in a real ring. The servers of a real ring check
a sample of their responses, and write a history file when they detect a wrong one. Given a history file, this command
checks the history again and explains which operations contradict each other.

A history file from a real ring cannot be replayed exactly. With --search, the command instead tries to reproduce a
wrong response in up to 300 simulated runs, each with a different random seed. Each run applies the kinds of operations
listed in the file to one key, while servers crash and join.`

func newReplay(a *app) *cobra.Command {
	wire, search := 0.0, false
	cmd := &cobra.Command{
		Use:   "replay FILE",
		Short: "Replay a saved failure, or explain a wrong response from a real ring",
		Long:  replayLong,
		Example: `  chordsim replay chordsim-out/standard-faults-seed-4711.yaml
  chordsim replay chordsim-out/two-joins-sections.drill
  chordsim replay 5f3a.history`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !(wire >= 0 && wire <= 1) {
				return cli.Usagef("--verify-wire must be between 0 and 1, but is %v", wire)
			}
			return a.replay(cmd.Context(), args[0], wire, search)
		},
	}
	cmd.Flags().Float64Var(&wire, "verify-wire", 0, verifyUsage)
	cmd.Flags().BoolVar(&search, "search", false, "try to reproduce a wrong response in a simulated ring; FILE must be a history file")
	return cmd
}

// replayedJSON is what replay prints with -o json, if no check fails.
type replayedJSON struct {
	File     string `json:"file"`
	Name     string `json:"name"`
	Kind     string `json:"kind"` // drill or scenario
	Events   uint64 `json:"events,omitempty"`
	Checksum string `json:"checksum,omitempty"`
}

func (a *app) replay(ctx context.Context, file string, wire float64, search bool) error {
	if filepath.Ext(file) == ".html" {
		return cli.Usagef("%s is a web page; open it in a browser", file)
	}
	text, err := readText(file)
	if errors.Is(err, fs.ErrNotExist) {
		return cli.Usagef("the file %s does not exist", file)
	}
	if err != nil {
		return err
	}
	if isHistory(file, text) {
		return a.replayHistory(ctx, file, text, wire, search)
	}
	if search {
		return cli.Usagef("--search works only with a history file, and %s is not one", file)
	}
	if isDrill(text) {
		return a.replayDrill(file, string(text))
	}
	s, err := sim.ParseScenario(file, text)
	if err != nil {
		return err
	}
	a.noteCut(s)
	res, err := a.simulate(ctx, s, sim.Observer{Prepare: withWire(wire)})
	if err != nil {
		return fmt.Errorf("%s: %w", s.Name, err)
	}
	done := replayedJSON{File: file, Name: s.Name, Kind: "scenario", Events: res.Stats.Steps, Checksum: fmt.Sprintf("%016x", res.Checksum)}
	return a.held(done)
}

// readText reads a file that somebody has written, however it was saved.
func readText(file string) ([]byte, error) {
	text, err := plaintext.ReadFile(file, yamlfile.MaxBytes)
	if unreadable := (*plaintext.Error)(nil); errors.As(err, &unreadable) {
		return nil, cli.Usagef("%s: %v", file, err)
	}
	return text, err
}

// isDrill tells a script from a scenario by its first word.
func isDrill(text []byte) bool {
	for line := range bytes.Lines(text) {
		line, _, _ = bytes.Cut(line, []byte("#"))
		if words := bytes.Fields(line); len(words) > 0 {
			return string(words[0]) == "drill"
		}
	}
	return false
}

func (a *app) replayDrill(file, text string) error {
	d, err := parseDrill(file, text)
	if err != nil {
		return err
	}
	if err := d.Run(); err != nil {
		return fmt.Errorf("%s: %w", d.Name, err)
	}
	return a.held(replayedJSON{File: file, Name: d.Name, Kind: "drill"})
}

// parseDrill reads the text of a drill.
func parseDrill(file, text string) (*sim.Drill, error) {
	d, err := sim.ParseDrill(text)
	if err != nil {
		return nil, cli.Usagef("%s: %v", file, err)
	}
	return d, nil
}

// held says that no check failed.
func (a *app) held(r replayedJSON) error {
	if a.JSON() {
		return a.PrintJSON(r)
	}
	if r.Checksum != "" {
		a.Printf("%s: all checks passed, checksum %s\n", r.Name, r.Checksum)
	} else {
		a.Printf("%s: all checks passed\n", r.Name)
	}
	return nil
}
