package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/yamlfile"
	"github.com/chordkv/chord/sim/experiment"
	"github.com/chordkv/chord/sim/rehearsal"
)

const rehearseLong = `Predict what an event would do to a ring, or how many servers a workload needs.

With --server, chordsim reads the servers, zones, settings, record counts and load of a running ring.
It changes nothing in the ring. An encrypted ring requires an operator's login, which chordsim finds
in the same way as chord. --what names the event:

  kill ADDR...        these servers fail at once, and do not return
  kill zone NAME      all servers in a zone fail
  restart each        the servers restart one after another, as in an upgrade
  join N              N servers join one after another; "join N zone NAME" chooses their zone
  load xN             clients send N times as many operations

The results include ring.yaml, which contains everything that was read. Edit that file and pass it
with --ring to ask again without the ring.

With --keys, --size and --operations, chordsim plans a new ring instead. The plan needs the costs that
"chord bench --costs FILE" has measured on your machines.`

const (
	// ringFile is the name under which the results include the description of the ring.
	ringFile = "ring.yaml"
	// printedServers is the size of the largest ring whose servers are listed in the terminal.
	printedServers = 16
)

type rehearseFlags struct {
	what    string
	ring    string
	seed    uint64
	live    liveFlags
	plan    planFlags
	results resultFlags
}

func newRehearse(a *app) *cobra.Command {
	var f rehearseFlags
	cmd := &cobra.Command{
		Use:   "rehearse",
		Short: "Predict what a failure would do to a ring, or plan its capacity",
		Long:  rehearseLong,
		Example: `  chordsim rehearse --server 10.0.0.1:7400 --what 'kill 10.0.0.4:7400'
  chordsim rehearse --ring ring.yaml --what 'join 3'
  chordsim rehearse --costs costs.json --keys 500M --size 1kB --operations 200k`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.rehearse(cmd, &f) },
	}
	fl := cmd.Flags()
	fl.SortFlags = false
	fl.StringVar(&f.what, "what", "", "the `EVENT` to rehearse")
	f.live.add(fl)
	fl.StringVar(&f.ring, "ring", "", "read the ring from a `file` instead of from its servers")
	fl.Uint64Var(&f.seed, "seed", 1, "random seed for simulations and for the IDs of new servers")
	f.results.add(cmd, defaultOut+"/EVENT-HASH")
	f.plan.add(fl)
	cli.CompleteWith(cmd, "what", "kill", "restart each", "join", "load")
	return cmd
}

// firstChanged returns the first of the flags that is set, or "".
func firstChanged(cmd *cobra.Command, names ...string) string {
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			return name
		}
	}
	return ""
}

func (a *app) rehearse(cmd *cobra.Command, f *rehearseFlags) error {
	planning, existing := firstChanged(cmd, planFlagNames...), firstChanged(cmd, "what", "ring", "server")
	switch {
	case planning != "" && existing != "":
		return cli.Usagef("--%s plans a new ring, so it cannot be combined with --%s", planning, existing).
			WithHint("A plan writes %s. To rehearse an event on the planned ring, pass that file with --ring.", ringFile)
	case planning != "":
		return a.plan(cmd, f)
	case !cmd.Flags().Changed("what"):
		return cli.Usagef("rehearse needs --what, or else --costs, --keys, --size and --operations").
			WithHint(`For example: chordsim rehearse --server 127.0.0.1:7400 --what 'restart each'`)
	case cmd.Flags().Changed("ring") && cmd.Flags().Changed("server"):
		return cli.Usagef("--ring and --server cannot be combined")
	}
	event, err := rehearsal.ParseEvent(f.what)
	if err != nil {
		return cli.Usagef("--what: %v", err)
	}
	var r *rehearsal.Ring
	var text []byte
	if cmd.Flags().Changed("ring") {
		r, text, err = readRing(f.ring)
	} else if r, err = a.observe(cmd.Context(), f.live, cmd.Flags().Changed("server")); err == nil {
		text = r.YAML()
	}
	if err != nil {
		return err
	}
	m := experiment.Meta{Name: fileName(event.String()), Title: "Rehearsal: " + event.String(), Settings: []experiment.Setting{
		{Name: "what", Value: event.String(), Doc: "the event"},
		{Name: "ring", Value: string(text), Doc: "the ring, as in " + ringFile},
	}}
	return a.answer(cmd, f, m, func(ctx context.Context) (*rehearsal.Answer, []byte, error) {
		answer, err := rehearsal.Rehearse(ctx, r, event, f.seed)
		return answer, text, err
	})
}

func readRing(path string) (*rehearsal.Ring, []byte, error) {
	text, err := readText(path)
	if err != nil {
		return nil, nil, err
	}
	r, err := rehearsal.ParseRing(text)
	if invalid := (*yamlfile.Error)(nil); errors.As(err, &invalid) {
		invalid.File = path
	}
	if err != nil {
		return nil, nil, cli.Usagef("%v", err)
	}
	return r, text, nil
}

var notInFileName = regexp.MustCompile(`[^a-zA-Z0-9.]+`)

// fileName turns an event into the name of a directory.
func fileName(event string) string {
	const longest = 48
	name := notInFileName.ReplaceAllString(event, "-")
	return strings.TrimRight(name[:min(len(name), longest)], "-.")
}

// answer computes an answer and the text of its ring file, writes the results, and prints the answer.
func (a *app) answer(cmd *cobra.Command, f *rehearseFlags, m experiment.Meta, compute func(context.Context) (*rehearsal.Answer, []byte, error)) error {
	m.Kind, m.Seed = experiment.KindRehearsal, f.seed
	m.Settings = append(m.Settings, experiment.Setting{Name: "seed", Value: fmt.Sprint(f.seed), Doc: "the random seed"})
	m = a.describe(cmd, nil, m)
	answer, ring, err := compute(cmd.Context())
	if errors.Is(err, rehearsal.ErrMismatch) {
		return cli.Usagef("%v", err)
	} else if err != nil {
		return err
	}
	d, err := a.openDir(f.results.dir(m.Name, m, false), m, f.results.fresh)
	if err != nil {
		return err
	}
	report := answer.Report()
	if err := d.Write(report, true, experiment.File{Name: ringFile, Data: ring}); err != nil {
		return err
	}
	if a.JSON() {
		return a.show(m, d, report, "")
	}
	width := min(a.Width(), 100)
	for i, paragraph := range answer.Paragraphs {
		a.Printf("%s%s\n", strings.Repeat("\n", min(i, 1)), wrap(paragraph, width))
	}
	for _, t := range report.Tables {
		if t.Name == rehearsal.ServersTable && len(t.Rows) <= printedServers {
			a.printTable(t)
		}
	}
	for _, note := range report.Notes {
		a.Printf("\n%s\n", wrap(note, width))
	}
	a.Printf("\n%s\n%s\n", filepath.Join(d.Path, "report.html"), filepath.Join(d.Path, ringFile))
	return nil
}
