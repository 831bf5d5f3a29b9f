package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dash"
	"github.com/chordkv/chord/internal/doctor"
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
		Short: "Make keys available after a permanent loss of quorum",
		Long: `Keys are unavailable while a majority of their replicas is down. To see which servers are missing,
find the owner of an unavailable key with "chord lookup KEY", and run "chord status" against that
server. When enough of the missing servers return, the keys become available automatically and no
data is lost.

If the missing servers are permanently lost, this command makes the server at --server continue with
the newest data on the surviving replicas. THIS CAN LOSE ACKNOWLEDGED WRITES. Any write that reached
only the missing servers is lost. If the missing servers are in fact still running on the other side
of a network partition, any writes that they acknowledge during the partition are lost too.

A large Redis collection (a hash, list, set, sorted set or stream) is stored in pieces, called pages. The
surviving server may lack some pages if it had fallen behind and was still catching up when the
other servers were lost. The server rolls each incomplete collection back to the version from before
the server fell behind. If that version is no longer stored, the collection remains corrupt. The
command lists both the rolled-back and the corrupt collections.

The command does nothing, and exits with code 4, if it finds that a missing server is running but
cannot be reached from --server. Otherwise it shows the affected keys and asks for confirmation.`,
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
				return cli.Usagef("--wait must be positive, but is %v", wait)
			}
			return a.recover(cmd.Context(), within, yes, wait)
		},
	}
	cmd.Flags().StringVar(&arc, "arc", "", "recover only the key range `AFTER..THROUGH`, which excludes the ring position AFTER and includes THROUGH. Positions are hexadecimal, and trailing zeros can be omitted, as in 00..80")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.Flags().DurationVar(&wait, "wait", 10*time.Minute, "timeout for copying records to the surviving servers")
	return cmd
}

func (a *app) recover(ctx context.Context, within ring.Arc, yes bool, wait time.Duration) error {
	return a.withAdmin(ctx, func(pinned context.Context, c adminConn) error {
		s := c.status
		closed := slices.DeleteFunc(slices.Clone(s.GetClosed()), func(c *chordv1.ClosedArc) bool { return len(arcOfWire(c.GetArc()).Overlap(within)) == 0 })
		if len(closed) == 0 {
			return &cli.Failure{
				Exit: cli.ExitPrecondition, Code: "NOTHING_CLOSED", Message: fmt.Sprintf("recover: %s has no unavailable keys to recover; nothing was done", s.GetAddr()),
				Hint: `Find the key's owner with "chord lookup KEY", then run "chord status" against that server.`,
			}
		}
		if err := a.refuseIfRunning(ctx, c, missedIn(closed)); err != nil {
			return err
		}
		if !yes {
			a.showClosed(s.GetAddr(), closed)
		}
		if err := a.confirm(s, yes, "This server will continue without the missing servers, even if they are still running."); err != nil {
			return err
		}
		request := &chordv1.RecoverRequest{Within: &chordv1.Arc{After: within.After[:], Through: within.Through[:]}}
		response, err := call(pinned, c, "recover", wait, c.Recover, request)
		if err != nil {
			return err
		}
		a.warnOfKeys(response.GetRolledBack(), "These collections were incomplete, and were rolled back to an earlier state:")
		a.warnOfKeys(response.GetCorrupt(), "These collections are corrupt. Delete them, then re-create or import them:")
		return a.done(s, "recovered", s.GetAddr()+" is serving its keys again")
	})
}

// refuseIfRunning returns an error if one of the missing servers is running behind a network fault. If the servers
// cannot be examined from here, for example through a tunnel to the admin port, the decision remains with the operator.
func (a *app) refuseIfRunning(ctx context.Context, server adminConn, missed []string) error {
	entry := server.addr
	if a.globals.admin != "" {
		entry = server.status.GetAddr()
	}
	c, err := a.dialServers(entry)
	if err != nil {
		return nil
	}
	defer c.Close()
	view, _ := dash.Collect(ctx, []string{entry}, c) // empty after an error
	running := doctor.Unreached(view, hex.EncodeToString(server.status.GetProcess()), missed)
	if len(running) == 0 {
		return context.Cause(ctx)
	}
	return &cli.Failure{
		Exit: cli.ExitPrecondition, Code: "STILL_RUNNING",
		Message: fmt.Sprintf("recover: %s cannot reach servers that are still running (%s), and continuing without them could lose writes; nothing was done",
			server.status.GetAddr(), strings.Join(running, ", ")),
		Hint: `Repair the network; "chord doctor" shows the fault. To give up those servers anyway, stop them first.`,
	}
}

// missedIn returns the addresses of the replicas that the key ranges lack, sorted.
func missedIn(closed []*chordv1.ClosedArc) (addrs []string) {
	for _, c := range closed {
		addrs = append(addrs, c.GetMissed()...)
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// showClosed prints the share of unavailable keys, and the missing servers.
func (a *app) showClosed(addr string, closed []*chordv1.ClosedArc) {
	share, records := 0.0, int64(0)
	for _, c := range closed {
		share += arcOfWire(c.GetArc()).Share()
		records += c.GetRecords()
	}
	keys := "All keys"
	if share < 0.9999 {
		keys = fmt.Sprintf("%.1f%% of all keys", 100*share)
	}
	a.Note("%s are unavailable. Missing servers: %s.\n%s holds %s for these keys. Data that exists only on the missing servers will be lost.",
		keys, strings.Join(missedIn(closed), ", "), addr, cli.Plural(records, "record"))
}

// warnOfKeys prints a heading and a list of keys, unless the list is empty.
func (a *app) warnOfKeys(keys [][]byte, heading string) {
	if len(keys) == 0 {
		return
	}
	text := []byte(heading)
	for _, key := range keys {
		text = fmt.Appendf(text, "\n    %q", key)
	}
	fmt.Fprintf(a.ErrPage(), "%s\n", text)
}
