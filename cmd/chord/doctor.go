package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dash"
	"github.com/chordkv/chord/internal/doctor"
)

func newDoctor(a *app) *cobra.Command {
	return &cobra.Command{
		Use:        "doctor",
		Short:      "Diagnose the ring and suggest fixes",
		SuggestFor: []string{"health", "check", "diagnose"},
		Long: `Collect the status of every server and report any problems. Each finding shows the evidence and
suggests a fix, often with a command that you can copy. The dashboard shows the same findings.

Each finding has one of three severities: "now" if clients are already affected, "soon" if they may
be affected later, or "note" if the problem can wait. The exit code is 9 if any finding has severity
"now", and 0 otherwise.`,
		Example: `  chord doctor --server 10.0.0.1:7400,10.0.0.2:7400
  chord doctor -o json | jq -r '.findings[].do[].command'`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.doctor(cmd.Context()) },
	}
}

func (a *app) doctor(ctx context.Context) error {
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
	report := doctor.Examine(view)
	if a.JSON() {
		err = a.PrintJSON(report)
	} else {
		a.printReport(report)
	}
	if err == nil && report.Severity == doctor.Now {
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
