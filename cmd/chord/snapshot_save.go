package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/outfile"
	"github.com/chordkv/chord/internal/snapshot"
	"github.com/chordkv/chord/internal/snapshot/lastsave"
	"github.com/chordkv/chord/internal/snapshot/take"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// saveAttempts is how often a snapshot to a file is started if servers fail while they send it.
const saveAttempts = 3

func newSnapshotSave(a *app) *cobra.Command {
	var keep int
	cmd := &cobra.Command{
		Use:   "save FILE",
		Short: "Write a snapshot of the whole ring",
		Long: `Write all keys of all databases, with their TTLs and versions, as they were at one moment. Writes
pause briefly at the start. Every key range must have a quorum.

An existing FILE is replaced only when the new snapshot is complete. If FILE is -, the snapshot goes
to standard output. It is compressed and checksummed, but not encrypted.

With --keep, FILE is a directory. The command adds a file that is named after the time and the ring,
and then deletes the oldest such files of the same ring.`,
		Example: `  chord snapshot save ring.snapshot
  chord snapshot save --keep 7 /mnt/backup
  chord snapshot save - | age -R recipients.txt >new.age && mv new.age ring.age`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := args[0]
			switch dir := path != "-" && isDirectory(path); {
			case cmd.Flags().Changed("keep") && keep < 1:
				return cli.Usagef("--keep must be at least 1, but is %d", keep)
			case keep > 0 && !dir:
				return cli.Usagef("--keep needs an existing directory, but %s is not one", path)
			case keep == 0 && dir:
				return cli.Usagef("%s is a directory", path).WithHint("Name a file, or add --keep.")
			case path == "-" && a.StdoutTTY:
				return cli.Usagef("a snapshot is binary, but standard output is a terminal").WithHint("Redirect the output. With docker or kubectl, omit -t.")
			}
			c, err := a.connectRing()
			if err != nil {
				return err
			}
			defer c.Close()
			if path == "-" {
				return a.saveToStream(cmd.Context(), c, a.Stdout, "to standard output")
			}
			return a.saveToFile(cmd.Context(), c, path, keep)
		},
	}
	cmd.Flags().IntVar(&keep, "keep", 0, "save into a directory, and keep this ring's newest `N` snapshots there")
	return cmd
}

// saveToStream reports on standard error, because the stream may be standard output under any name.
func (a *app) saveToStream(ctx context.Context, c *rpc.Client, out io.Writer, name string) error {
	w, err := a.writeSnapshot(ctx, c, out)
	if err != nil {
		return err
	}
	a.recordSnapshot(ctx, c, w.Header())
	a.Note("saved %s: %s", name, describeSnapshot(w.Header(), w.Totals()))
	return nil
}

func (a *app) saveToFile(ctx context.Context, c *rpc.Client, path string, keep int) error {
	name := path
	if keep > 0 { // with a fixed name, the next command removes the temporary file of one that was killed
		name = filepath.Join(path, "chord-unfinished")
	}
	f, err := outfile.CreatePrivate(name)
	if errors.Is(err, os.ErrNotExist) {
		return cli.Usagef("%v", err)
	}
	if err != nil {
		return err
	}
	defer f.Discard()
	if f.Through {
		return a.saveToStream(ctx, c, f, path)
	}
	w, err := a.writeSnapshot(ctx, c, f)
	for attempt := 1; attempt < saveAttempts && errors.Is(err, take.ErrInterrupted) && ctx.Err() == nil; attempt++ {
		a.Note("%v; starting over", err)
		_, err = f.Seek(0, io.SeekStart)
		if err = errors.Join(err, f.Truncate(0)); err == nil {
			w, err = a.writeSnapshot(ctx, c, f)
		}
	}
	if err != nil {
		return err
	}
	if keep > 0 {
		name = filepath.Join(path, keptSnapshotName(w.Header()))
		f.SetPath(name)
	}
	if err := f.Commit(); err != nil {
		return err
	}
	a.recordSnapshot(ctx, c, w.Header())
	if keep > 0 {
		if err := pruneSnapshots(name, keep); err != nil {
			return fmt.Errorf("saved %s, but could not delete older snapshots: %w", name, err)
		}
	}
	return a.printSnapshot("saved", name, w.Header(), w.Totals())
}

// recordSnapshot reports a complete snapshot to the ring. A failure is only a warning, because a script would otherwise
// discard a good snapshot.
func (a *app) recordSnapshot(ctx context.Context, c *rpc.Client, h snapshot.Header) {
	ctx, cancel := context.WithTimeout(ctx, a.globals.timeout)
	defer cancel()
	if err := lastsave.Write(ctx, c, h.Cluster, h.Time); err != nil {
		a.Note("The snapshot is complete, but the ring's metrics may not show it: %v", err)
	}
}

// writeSnapshot makes one attempt. After an error, the output lacks its end, so no reader accepts it.
func (a *app) writeSnapshot(ctx context.Context, c *rpc.Client, out io.Writer) (w *snapshot.Writer, err error) {
	var count, expected atomic.Int64
	defer a.startProgress("save", "records", func() cli.Gauge {
		return cli.Gauge{Done: min(1, float64(count.Load())/float64(max(1, expected.Load()))), Count: count.Load()}
	}).Stop()
	err = take.Snapshot(ctx, c, func(info take.Info) (err error) {
		expected.Store(int64(info.Records))
		w, err = snapshot.NewWriter(out, snapshot.Header{
			Time: info.Time.UTC(), Cluster: info.Cluster.String(), Placement: info.Placement, DataFormat: info.DataFormat,
			Clock: max(info.Clock, uint64(info.Time.UnixMilli())<<16), // in a ring with an earlier time, expired keys would return
		})
		return err
	}, func(records []node.Record) error {
		count.Add(int64(len(records)))
		return w.Write(records)
	})
	if errors.Is(err, node.ErrConsistency) { // the usual hints suggest flags that do not apply
		return nil, explain(err).WithHint(hintServersDown)
	}
	if err != nil {
		return nil, err
	}
	return w, w.Close()
}
