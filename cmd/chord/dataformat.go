package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/redo"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// formatPoll is the time between two requests for the progress of a switch.
const formatPoll = 200 * time.Millisecond

func newDataFormat(a *app) *cobra.Command {
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "data-format [7|8|9]",
		Short: "Show, hold or change the ring's data format",
		Long: `Show the ring's data format, or switch the whole ring to another format. Any server accepts the
command, and clients can keep working.

A ring switches to format 9 by itself once all servers support it, and then refuses older servers.
To keep an upgrade reversible, ask an upgraded server for format 8 before you upgrade the last one.

Before a downgrade, switch the ring back to the format of the older build while all servers are up.
The command returns when no server stores data in a newer format, and the ring admits older servers
again. The ring keeps that format until you switch it to format 9.

Format 9 allows larger keys and values. While the ring holds any, it refuses to switch back, and
the command names some of them.

See https://github.com/chordkv/chord/blob/main/docs/upgrading.md`,
		Example: `  chord data-format
  chord data-format 8`,
		Args:      cli.Args(cobra.MaximumNArgs(1)),
		ValidArgs: []string{"7", "8", "9"},
		RunE: func(cmd *cobra.Command, args []string) error {
			want := 0
			if len(args) > 0 {
				want, _ = strconv.Atoi(args[0])
				if want < dataformat.Oldest || want > dataformat.Current {
					return cli.Usagef("the data format must be 7, 8 or 9, but is %q", args[0])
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
	began := time.Now()
	state, err := a.askFormat(ctx, c, 0)
	before := state.GetFormat()
	// A ring goes back one format at a time.
	if err == nil && want == dataformat.Oldest && state.GetFormat() >= redo.Format && !reachedFormat(state, redo.Format) {
		state, err = a.switchFormat(ctx, c, redo.Format, began, wait)
	}
	if err == nil && want != 0 {
		state, err = a.switchFormat(ctx, c, want, began, wait)
	}
	if err != nil {
		return err
	}
	// An older server accepts a request for the format that its ring already uses, and ignores it.
	if want == redo.Format && before == redo.Format && state.GetStage() != dataformat.Held.String() {
		return &cli.Failure{
			Exit: cli.ExitPrecondition, Code: codeTooOld, Attempted: []string{c.addr},
			Message: "the ring uses data format 8, but " + c.addr + " runs an older build that cannot hold it there; nothing was changed",
			Hint:    "Send the command to an upgraded server, or start the new build with --hold-data-format 8.",
		}
	}
	if a.JSON() {
		return a.PrintJSON(dataFormatJSON{state.GetFormat(), state.GetStage(), state.GetWaitingFor()})
	}
	a.Printf("the ring uses %s\n", describeFormat(state))
	return nil
}

// reachedFormat reports whether a ring uses a format, and admits the servers that can read no newer one.
func reachedFormat(state *chordv1.DataFormatResponse, format int) bool {
	rests := []string{dataformat.Active.String(), dataformat.Held.String(), dataformat.Waiting.String()}
	return int(state.GetFormat()) == format && slices.Contains(rests, state.GetStage())
}

// switchFormat starts a switch, and waits for its end.
func (a *app) switchFormat(ctx context.Context, c adminConn, want int, began time.Time, wait time.Duration) (*chordv1.DataFormatResponse, error) {
	state, err := a.askFormat(ctx, c, want)
	for err == nil && !reachedFormat(state, want) {
		late := time.Since(began) > wait
		switch reason := state.GetRefusal(); {
		case int(state.GetFormat()) > want, late && reason != "" && want < dataformat.Current:
			return nil, &cli.Failure{
				Exit: cli.ExitPrecondition, Code: "CONDITION",
				Message: fmt.Sprintf("the ring keeps data format %d: %s", want+1, cmp.Or(reason, "the switch was canceled; see the servers' logs")),
				Hint:    "Delete or shrink all keys that are too large for the older format, and try again.",
			}
		case late:
			return nil, &cli.Failure{
				Exit: cli.ExitUnknown, Code: "TIMEOUT", Retryable: true,
				Message: fmt.Sprintf("the switch has not finished within %v: the ring uses %s", wait, describeFormat(state)),
				Hint:    `The switch continues. It needs all servers, so start those that are down. Check the progress with "chord data-format".`,
			}
		}
		if pace.Sleep(ctx, formatPoll) != nil {
			return nil, context.Cause(ctx)
		}
		state, err = a.askFormat(ctx, c, 0)
	}
	return state, err
}

func (a *app) askFormat(ctx context.Context, c adminConn, want int) (*chordv1.DataFormatResponse, error) {
	start := time.Now()
	callCtx, cancel := context.WithTimeout(ctx, a.globals.timeout)
	defer cancel()
	state, err := c.DataFormat(callCtx, &chordv1.DataFormatRequest{Format: uint32(want), Newest: dataformat.Current})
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
	text, newer := fmt.Sprint("data format ", state.GetFormat()), state.GetFormat()+1
	switch state.GetStage() {
	case dataformat.Waiting.String():
		text += fmt.Sprint(" until all servers support format ", newer)
	case dataformat.Fencing.String():
		text += fmt.Sprint(", and is switching to format ", newer)
	case dataformat.Stopping.String(), dataformat.Draining.String():
		text += fmt.Sprint(", but is still converting its data from format ", newer)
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
