package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/snapshot"
	"github.com/chordkv/chord/rpc"
)

func newSnapshot(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot",
		Short: "Save the whole ring to one file, or restore it",
		Long: `Save a point-in-time snapshot of the whole ring to one file on this machine, verify such a file, or
restore it into a new ring of any size.

See https://github.com/chordkv/chord/blob/main/docs/backup.md`,
		Example: `  chord snapshot save ring.snapshot
  chord snapshot verify ring.snapshot
  chord snapshot restore ring.snapshot --server 10.0.1.1`,
		Args: cobra.ArbitraryArgs,
		RunE: cli.Help,
	}
	cmd.AddCommand(newSnapshotSave(a), newSnapshotVerify(a), newSnapshotRestore(a))
	return cmd
}

func newSnapshotVerify(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "verify FILE",
		Short: "Check that a snapshot is complete and intact",
		Long: `Read every record of a snapshot, and print when it was taken. This needs no ring. The exit code is 2
if the file is corrupt or incomplete.

` + snapshotInputHelp,
		Example: `  chord snapshot verify ring.snapshot`,
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE:    func(cmd *cobra.Command, args []string) error { return a.verifySnapshot(cmd.Context(), args[0]) },
	}
}

func (a *app) verifySnapshot(ctx context.Context, path string) error {
	in, err := a.openSnapshot(ctx, path)
	if err != nil {
		return err
	}
	defer in.close()
	var count atomic.Int64
	bar := a.startProgress("verify", "records", func() cli.Gauge { return cli.Gauge{Done: in.part(), Count: count.Load()} })
	r, err := snapshot.NewReader(in)
	for err == nil {
		_, err = r.Next()
		count.Store(r.Totals().Records)
	}
	bar.Stop()
	if err != io.EOF {
		return explainSnapshot(in, err)
	}
	return a.printSnapshot("verified", in.name, r.Header(), r.Totals())
}

const snapshotInputHelp = `If FILE is -, the snapshot is read from standard input. If FILE is a directory, the command uses the
newest snapshot that "chord snapshot save --keep" has written there. If several rings have saved
snapshots there, it ignores the rings that have never had a key in one.`

// openSnapshot opens a file, a pipe, or the newest snapshot in a directory.
func (a *app) openSnapshot(ctx context.Context, path string) (_ *input, err error) {
	if path == "-" {
		return &input{ctx: ctx, from: a.stdin, name: "standard input", close: func() error { return nil }}, nil
	}
	if isDirectory(path) {
		if path, err = a.newestSnapshot(path); err != nil {
			return nil, err
		}
	}
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, cli.Usagef("%v", err)
	}
	if err != nil {
		return nil, err
	}
	in := &input{ctx: ctx, from: f, name: path, close: f.Close}
	if st, err := f.Stat(); err == nil && st.Mode().IsRegular() {
		in.file, in.size = f, st.Size()
	}
	return in, nil
}

const hintServersDown = `Some servers are down or slow. Run "chord doctor" to see which.`

func explainSnapshot(in *input, err error) *cli.Failure {
	if errors.Is(err, snapshot.ErrInvalid) {
		return &cli.Failure{Exit: cli.ExitUsage, Code: "INVALID", Message: fmt.Sprintf("%s is %v", in.name, err), Err: err}
	}
	return explain(err)
}

// connectRing is like connect, for a command that needs the real client.
func (a *app) connectRing() (*rpc.Client, error) {
	if a.globals.admin != "" {
		return nil, cli.Usagef("this command calls all servers, so it needs --server instead of --admin")
	}
	c, err := a.connect()
	if err != nil {
		return nil, err
	}
	return c.(*rpc.Client), nil
}

type snapshotJSON struct {
	File    string    `json:"file"`
	ID      string    `json:"id"`
	Time    time.Time `json:"time"`
	Cluster string    `json:"cluster"`
	Keys    int64     `json:"keys"`
	Records int64     `json:"records"`
}

func (a *app) printSnapshot(verb, name string, h snapshot.Header, totals snapshot.Totals) error {
	if a.JSON() {
		return a.PrintJSON(snapshotJSON{name, fmt.Sprintf("%016x", h.ID), h.Time, h.Cluster, totals.Keys, totals.Records})
	}
	a.Printf("%s %s: %s\n", verb, name, describeSnapshot(h, totals))
	return nil
}

func describeSnapshot(h snapshot.Header, totals snapshot.Totals) string {
	return fmt.Sprintf("%s as of %s (ID %016x)", cli.Plural(totals.Keys, "key"), h.Time.UTC().Format(time.RFC3339), h.ID)
}
