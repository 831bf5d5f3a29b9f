package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/doctor"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// acknowledgeLoss clears the finding about past forced elections. It names them by ID, so that it cannot acknowledge a
// loss that happens while the operator reads the prompt.
func (a *app) acknowledgeLoss(ctx context.Context, yes bool) error {
	if a.globals.admin != "" {
		return cli.Usagef("--acknowledge-loss acts on the whole ring: give --server instead of --admin")
	}
	c, _, err := a.openWithLimits(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	view, err := dash.Collect(ctx, a.globals.servers, c)
	if err != nil {
		return err
	}
	open := slices.DeleteFunc(doctor.ForcedElections(view), func(e doctor.ForcedElection) bool { return !e.Lasting() })
	// Holds need an acknowledgement of their own, because acknowledging an unrelated loss must not expose their blocks.
	var holds []doctor.Hold
	what := doctor.DescribeForced(open)
	if len(open) == 0 {
		holds = holdsOfAbsentPeers(view)
		what = describeHolds(holds)
	}
	if len(open)+len(holds) == 0 {
		return &cli.Failure{Exit: cli.ExitPrecondition, Code: "NOTHING_LOST", Message: "recover: found no loss to acknowledge; nothing was done"}
	}
	if !yes {
		if !a.stdinTTY {
			return unconfirmable()
		}
		fmt.Fprintf(a.ErrPage(), "On record: %s.\nThe ring will no longer report that.\nContinue? [y/N] ", what)
		if err := a.readConfirmation(); err != nil {
			return err
		}
	}
	request := new(chordv1.AcknowledgeLossesRequest)
	for _, e := range open {
		request.Ids = append(request.Ids, e.ID)
	}
	for _, h := range holds {
		request.Ids = append(request.Ids, h.ID)
	}
	for _, p := range view.Processes {
		if len(p.Holds) == 0 && !slices.ContainsFunc(p.Forced, doctor.ForcedElection.Lasting) {
			continue
		}
		server, err := a.openAdmin(ctx, p.Addr)
		if err != nil {
			return err
		}
		_, err = call(ctx, server, "recover", a.globals.timeout, server.AcknowledgeLosses, request)
		server.Close()
		if err != nil {
			return err
		}
	}
	if a.JSON() {
		return a.PrintJSON(map[string]any{"state": "acknowledged", "elections": len(open)})
	}
	a.Printf("Acknowledged: %s\n", what)
	return nil
}
