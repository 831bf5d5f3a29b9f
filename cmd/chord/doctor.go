package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/doctor"
)

func newDoctor(a *app) *cobra.Command {
	var collections bool
	cmd := &cobra.Command{
		Use:        "doctor",
		Short:      "Diagnose the ring and suggest fixes",
		SuggestFor: []string{"health", "check", "diagnose"},
		Long: `Collect the status of every server and report any problems. Each finding shows the evidence and
suggests a fix, often with a command that you can copy. The dashboard shows the same findings.

The command also checks large Redis collections (hashes, lists, sets, sorted sets and streams above 8 KiB)
and lists any that are corrupt. By default, this check stops after 5 seconds. To check every large
collection, add --collections. Use --collections after you restore a backup or run "chord recover".

Each finding has one of three severities: "now" if clients are already affected, "soon" if they may
be affected later, or "note" if the problem can wait. The exit code is 9 if any finding has severity
"now", and 0 otherwise.`,
		Example: `  chord doctor --server 10.0.0.1:7400,10.0.0.2:7400
  chord doctor -o json | jq -r '.findings[].do[].command'`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.doctor(cmd.Context(), collections) },
	}
	cmd.Flags().BoolVar(&collections, "collections", false, "check every large Redis hash, list, set, sorted set and stream for corruption, instead of stopping after 5 seconds")
	return cmd
}

// quickCheck is how long chord doctor reads collections by default.
const quickCheck = 5 * time.Second

// checkCollections adds the corrupt collections to view. Unless all is set, an incomplete check is not an error.
func (a *app) checkCollections(ctx context.Context, c client, view *doctor.View, all bool) error {
	if !all {
		if slices.ContainsFunc(view.Processes, func(p doctor.Process) bool { return len(p.Closed) > 0 || p.Restoring || p.Offline.Active }) ||
			!slices.ContainsFunc(view.Processes, func(p doctor.Process) bool { return p.Ready }) {
			return nil // the scan would only wait
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, quickCheck)
		defer cancel()
	}
	keys, done, err := corruptCollections(ctx, c)
	if view.Corrupt = keys; err == nil || all {
		return err
	}
	if !a.JSON() {
		a.Note(`Only %d%% of the ring was checked for corrupt collections. To check all of it, add --collections.`, int(100*done))
	}
	return nil
}

func (a *app) doctor(ctx context.Context, collections bool) error {
	enter := func(ctx context.Context, c client) error { _, err := c.Hello(ctx); return err }
	if err := a.withClient(ctx, enter); err != nil { // which says best why nobody answers
		return err
	}
	c, err := a.connect()
	if err != nil {
		return err
	}
	defer c.Close()
	view, err := dash.Collect(ctx, a.globals.servers, c) // one silent process after the other may take longer than --timeout
	if err != nil {
		return err
	}
	view.Encrypted = a.identity != nil
	unchecked := a.checkCollections(ctx, c, &view, collections)
	report := doctor.Examine(view)
	if a.JSON() {
		err = a.PrintJSON(report)
	} else {
		a.printReport(report)
	}
	if err = cmp.Or(err, unchecked); err == nil && report.Severity == doctor.Now {
		return errSilent{cli.ExitUnhealthy}
	}
	return err
}

func (a *app) printReport(r doctor.Report) {
	st := a.StyleFor(a.StdoutTTY)
	paint := map[doctor.Severity]func(string) string{doctor.Now: st.Red, doctor.Soon: st.Red, doctor.Note: st.Bold, doctor.OK: st.Green}
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s\n", paint[r.Severity](r.Sentence), r.Detail)
	for _, f := range r.Findings {
		fmt.Fprintf(&b, "\n%-4s  %s%s\n      %s\n", paint[f.Severity](string(f.Severity)), st.Bold(f.What), since(f.Since), f.Why)
		for _, d := range f.Do {
			fmt.Fprintf(&b, "      - %s%s\n", on(d.On), d.Text)
			if d.Command != "" {
				fmt.Fprintf(&b, "          %s\n", d.Command)
			}
		}
		fmt.Fprintf(&b, "      %s\n", f.Doc)
	}
	a.Printf("%s", b.String())
}

// on says on which machine something is to be done.
func on(machine string) string {
	if machine == "" {
		return ""
	}
	return "on " + machine + ": "
}

// since says when something began, with the day if that was not within the last one.
func since(t doctor.Time) string {
	at := time.UnixMilli(int64(t))
	switch {
	case t == 0:
		return ""
	case time.Since(at) < 24*time.Hour:
		return " (since " + at.Format(time.TimeOnly) + ")"
	}
	return " (since " + at.Format(time.DateTime) + ")"
}
