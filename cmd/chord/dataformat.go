package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dataformat"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// formatPoll is the time between two requests for the progress of a switch.
const formatPoll = 200 * time.Millisecond

func newDataFormat(a *app) *cobra.Command {
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "data-format [7|8]",
		Short: "Show or change the ring's data format, for a downgrade",
		Long: `Show the ring's data format, or switch the whole ring to another format. Any server accepts the
command, and clients can keep working.

A ring switches to format 8 by itself once all servers support it, and then refuses older servers.
Before a downgrade, switch the ring back to format 7 while all servers are up. The command returns
when no server stores data in format 8, and the ring admits older servers again. The ring keeps
format 7 until you switch it to format 8.

See https://github.com/chordkv/chord/blob/main/docs/upgrading.md`,
		Example: `  chord data-format
  chord data-format 7`,
		Args:      cli.Args(cobra.MaximumNArgs(1)),
		ValidArgs: []string{"7", "8"},
		RunE: func(cmd *cobra.Command, args []string) error {
			want := 0
			if len(args) > 0 {
				want, _ = strconv.Atoi(args[0])
				if want != dataformat.Previous && want != dataformat.Current {
					return cli.Usagef("the data format must be %d or %d, but is %q", dataformat.Previous, dataformat.Current, args[0])
				}
			}
			if wait <= 0 {
				return cli.Usagef("--wait must be positive, but is %v", wait)
			}
			return a.withAdmin(cmd.Context(), func(ctx context.Context, c adminConn) error { return a.dataFormat(ctx, c, want, wait) })
		},
	}
	cmd.Flags().DurationVar(&wait, "wait", 10*time.Minute, "timeout for the switch")
	return cmd
}

type dataFormatJSON struct {
	Format     uint32   `json:"format"`
	Stage      string   `json:"stage"`
	WaitingFor []string `json:"waiting_for,omitempty"`
}

// dataFormat switches the ring to the format want, unless that is 0, and prints the ring's format.
func (a *app) dataFormat(ctx context.Context, c adminConn, want int, wait time.Duration) error {
	goal := dataformat.Active
	if want == dataformat.Previous {
		goal = dataformat.Held
	}
	deadline := time.Now().Add(wait)
	state, err := a.askFormat(ctx, c, want)
	for err == nil && want != 0 && state.GetStage() != goal.String() {
		if time.Now().After(deadline) {
			return &cli.Failure{
				Exit: cli.ExitUnknown, Code: "TIMEOUT", Retryable: true,
				Message: fmt.Sprintf("the switch has not finished within %v: the ring uses %s", wait, describeFormat(state)),
				Hint:    `The switch continues. It needs all servers, so start those that are down. Check the progress with "chord data-format".`,
			}
		}
		select {
		case <-time.After(formatPoll):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		state, err = a.askFormat(ctx, c, 0)
	}
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(dataFormatJSON{state.GetFormat(), state.GetStage(), state.GetWaitingFor()})
	}
	a.Printf("the ring uses %s\n", describeFormat(state))
	return nil
}

func (a *app) askFormat(ctx context.Context, c adminConn, want int) (*chordv1.DataFormatResponse, error) {
	start := time.Now()
	callCtx, cancel := context.WithTimeout(ctx, a.globals.timeout)
	defer cancel()
	state, err := c.DataFormat(callCtx, &chordv1.DataFormatRequest{Format: uint32(want)})
	switch status.Code(err) {
	case codes.OK:
		return state, nil
	case codes.Unimplemented:
		return nil, &cli.Failure{
			Exit: cli.ExitPrecondition, Code: codeTooOld, Attempted: []string{c.addr},
			Message: c.addr + " runs an older build that does not support data format 8; nothing was changed",
		}
	case codes.FailedPrecondition:
		return nil, &cli.Failure{Exit: cli.ExitPrecondition, Code: "CONDITION", Message: status.Convert(err).Message() + "; nothing was changed"}
	}
	return nil, c.failure(ctx, a.command, start, err)
}

func describeFormat(state *chordv1.DataFormatResponse) string {
	text := fmt.Sprint("data format ", state.GetFormat())
	switch state.GetStage() {
	case dataformat.Waiting.String():
		text += " until all servers support format 8"
	case dataformat.Fencing.String():
		text += ", and is switching to format 8"
	case dataformat.Stopping.String(), dataformat.Draining.String():
		text += ", but is still converting its data from format 8"
	case dataformat.Held.String():
		text += ", and admits older servers"
	}
	if waiting := state.GetWaitingFor(); len(waiting) > 0 {
		const maxNamed = 5
		text += "; it is waiting for " + strings.Join(waiting[:min(len(waiting), maxNamed)], ", ")
		if len(waiting) > maxNamed {
			text += fmt.Sprintf(" and %d more", len(waiting)-maxNamed)
		}
	}
	return text
}
