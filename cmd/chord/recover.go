package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

func newRecover(a *app) *cobra.Command {
	var (
		arc  string
		yes  bool
		wait time.Duration
	)
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Open keys of which most copies are lost for good",
		Long: `Keys are closed while too few of the processes that keep them take part: "chord status" at the
process that should serve them names who is missed. They open by themselves when enough of
those are back, with all that was written.

If they are lost for good, this makes the process at --server go on with the newest copies that
are left. What only the missed ones have is lost: writes that were acknowledged while those that
are left were away, and, if the missed ones are alive and cut off, all that they acknowledge
there. It shows what is concerned, and asks, before anything happens.`,
		Example: `  chord recover --server 10.0.0.3:7400
  chord recover --server 10.0.0.3:7400 --arc 00..80 --yes`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			within := ring.FullArc()
			if arc != "" {
				var err error
				if within, err = parseArc(arc); err != nil {
					return cli.Usagef("--arc %s: %v", arc, err)
				}
			}
			if wait <= 0 {
				return cli.Usagef("--wait %v: want more than 0", wait)
			}
			return a.recover(cmd.Context(), within, yes, wait)
		},
	}
	cmd.Flags().StringVar(&arc, "arc", "", "only what lies on the ring behind the identifier `AFTER..THROUGH` and up to the other, of which the first digits are enough")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	cmd.Flags().DurationVar(&wait, "wait", 10*time.Minute, "how long it may take to copy the records to those that are left")
	return cmd
}

func (a *app) recover(ctx context.Context, within ring.Arc, yes bool, wait time.Duration) error {
	return a.withAdmin(ctx, func(ctx context.Context, c adminConn) error {
		s := c.status
		closed := slices.DeleteFunc(slices.Clone(s.GetClosed()), func(c *chordv1.ClosedArc) bool { return len(arcOfWire(c.GetArc()).Overlap(within)) == 0 })
		if len(closed) == 0 {
			return &cli.Failure{
				Exit: cli.ExitPrecondition, Code: "NOTHING_CLOSED", Message: fmt.Sprintf("recover: no keys of %s are closed there: nothing was done", s.GetAddr()),
				Hint: `"chord status" of the process that should serve a key says whether it is: "chord lookup KEY" names that.`,
			}
		}
		if !yes {
			a.showClosed(s.GetAddr(), closed)
		}
		if err := a.confirm(s, yes, "It will go on without the missing ones, also if they are alive."); err != nil {
			return err
		}
		request := &chordv1.RecoverRequest{Within: &chordv1.Arc{After: within.After[:], Through: within.Through[:]}}
		if _, err := call(ctx, c, "recover", wait, c.Recover, request); err != nil {
			return err
		}
		return a.done(s, "recovered", s.GetAddr()+" serves its keys again")
	})
}

// showClosed says what is closed, and who would have to be back.
func (a *app) showClosed(addr string, closed []*chordv1.ClosedArc) {
	share, records, missed := 0.0, int64(0), []string{}
	for _, c := range closed {
		share += arcOfWire(c.GetArc()).Share()
		records += c.GetRecords()
		missed = append(missed, c.GetMissed()...)
	}
	slices.Sort(missed)
	keys := "All keys"
	if share < 0.9999 {
		keys = fmt.Sprintf("%.1f%% of all keys", 100*share)
	}
	a.Note("%s are closed. Missing: %s.\n%s has %s of these keys; what only the missing ones have will be lost.",
		keys, strings.Join(slices.Compact(missed), ", "), addr, cli.Plural(records, "record"))
}
