package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/snapshot"
	"github.com/chordkv/chord/internal/snapshot/restore"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

func newSnapshotRestore(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "restore FILE",
		Short: "Load a snapshot into a new, empty ring",
		Long: `Load a snapshot into the ring at --server, which can have any number of servers. The ring must be new:
if it has keys, or has recently deleted some, the command changes nothing and exits with code 4.

The ring refuses clients until the whole snapshot has been verified and stored, and the ring's keys
have been compared with it. If the restore is interrupted or keys are missing, run it again with the
same snapshot.

` + snapshotInputHelp,
		Example: `  chord snapshot restore ring.snapshot
  age -d -i key.txt ring.age | chord snapshot restore -`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			in, err := a.openSnapshot(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			defer in.close()
			r, err := a.restoreSnapshot(cmd.Context(), in)
			if err != nil {
				return explainRestore(in, err, "The ring refuses clients until you have restored this snapshot completely. To restore a different one, start a new ring.")
			}
			return a.printSnapshot("restored", in.name, r.Header(), r.Totals())
		},
	}
}

func (a *app) restoreSnapshot(ctx context.Context, in *input) (*snapshot.Reader, error) {
	c, err := a.connectRing()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	var totals snapshot.Totals
	if in.file != nil { // a corrupt file then leaves the ring free for another snapshot
		bar := a.startProgress("verify", "bytes", func() cli.Gauge { return cli.Gauge{Done: in.part(), Count: in.done.Load()} })
		totals, err = snapshot.VerifyChecksums(in)
		bar.Stop()
		if err != nil {
			return nil, err
		}
		if _, err := in.file.Seek(0, io.SeekStart); err != nil {
			return nil, err
		}
		in.done.Store(0)
	}
	to := a.restoreTarget(c)
	to.LargestValue = totals.LargestValue
	return a.runRestore(ctx, "restore", to, in)
}

func (a *app) restoreTarget(c *rpc.Client) restore.Ring {
	return restore.Ring{Client: c, Pass: a.pass(), Gateways: a.gateways()}
}

// runRestore restores a snapshot, with a progress bar that has the given label.
func (a *app) runRestore(ctx context.Context, label string, to restore.Ring, in *input) (*snapshot.Reader, error) {
	r, err := snapshot.NewReader(in)
	if err != nil {
		return nil, err
	}
	var loaded atomic.Int64
	var degraded, tooOld string
	bar := a.startProgress(label, "records", func() cli.Gauge { return cli.Gauge{Done: in.part(), Count: loaded.Load()} })
	to.Loaded = func(n int) { loaded.Add(int64(n)) }
	to.Degraded, to.Unaudited = func(why string) { degraded = why }, func(addr string) { tooOld = addr }
	err = restore.Run(ctx, to, r)
	bar.Stop()
	if tooOld != "" {
		a.Note("The ring was not compared with the snapshot, because %s runs an older build.", tooOld)
	}
	if degraded != "" {
		a.Note(`Some keys may be under-replicated: %s. Run "chord doctor".`, degraded)
	}
	return r, err
}

// explainRestore adds the hint unfinished if the ring is left closed.
func explainRestore(in *input, err error, unfinished string) *cli.Failure {
	f := explainSnapshot(in, err)
	switch {
	case errors.Is(err, restore.ErrRefused):
		f.Exit, f.Code = cli.ExitPrecondition, "CONDITION"
	case errors.Is(err, errors.ErrUnsupported):
		f.Exit, f.Code = cli.ExitPrecondition, codeTooOld
	case errors.Is(err, node.ErrStoreFull):
		f.Hint = "Give the servers more disk space or memory, or add servers."
	case errors.Is(err, node.ErrConsistency):
		f.Hint = hintServersDown
	}
	if errors.Is(err, restore.ErrUnfinished) {
		f.Hint = strings.TrimSpace(f.Hint + " " + unfinished)
		if f.Exit == cli.ExitUnavailable || f.Exit == cli.ExitPrecondition { // those codes say that nothing was changed
			f.Exit = cli.ExitOther
		}
	}
	return f
}
