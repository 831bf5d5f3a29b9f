package main

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host/archive"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// newInspectCommand returns "chordd inspect".
func newInspectCommand(env environment) *cobra.Command {
	output := "table"
	cmd := &cobra.Command{
		Use:   "inspect DIR",
		Short: "Verify a stopped server's data directory and summarize it",
		Long: `Read an entire data directory and verify its checksums. The report shows the server's identity, the number of records and their distribution on
the ring, and any corruption. This command changes nothing, and refuses a directory that a running server is using.

The exit code is 9 if the report shows corruption. The server can open such a store, and restores the corrupt records
from other replicas, if there are any. The exit code is 1 if the store cannot be opened, for example because a table or
a log is missing or truncated. The server then refuses to start.`,
		Example: `  chordd inspect ./chord-data
  chordd inspect ./chord-data -o json`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := inspectDir(cmd.Context(), args[0], env.stderr)
			if err != nil {
				return err
			}
			if output == "json" {
				err = printInspectionJSON(env.stdout, r)
			} else {
				err = printInspection(env.page(), r)
			}
			if err != nil {
				return fmt.Errorf("print the report: %w", err)
			}
			if r.Corrupt > 0 || r.Tree != "" {
				return &cli.Failure{Exit: cli.ExitUnhealthy, Message: args[0] + " is corrupt", Hint: corruptionHint(r)}
			}
			return nil
		},
	}
	cmd.Flags().VarP(newChoice(&output, "table", "json"), "output", "o", "format")
	env.registerCompletions(cmd, cmd.Flags())
	return cmd
}

// corruptionHint returns the remedy for a store that opens, but is corrupt.
func corruptionHint(r store.Inspection) string {
	switch {
	case r.Corrupt == 0:
		return "Start the server with this directory. The server will repair the hash tree."
	case len(r.Peers) == 0:
		return `This server knows of no other server that could restore the corrupt records. Restore a backup, or start the server and give the records up with "chord recover".`
	}
	return "Start the server with this directory. The server will restore the corrupt records if other servers have replicas of them. If the corruption spreads, replace the disk."
}

// inspectDir inspects a directory, which takes minutes if it is large.
func inspectDir(ctx context.Context, dir string, stderr io.Writer) (store.Inspection, error) {
	if path, exists := archive.OfflineWrites(dir); exists {
		fmt.Fprintf(stderr, "Warning: this command ignores %s, which may hold the only copy of some writes. A peer replays them from there.\n", path)
	}
	var read atomic.Int64
	bar := startBar(stderr, "read", "records", &read)
	defer bar.Stop()
	r, err := store.Inspect(ctx, dir, &read)
	return r, explainCorrupt(err, dir)
}

// startBar shows a number that grows, if stderr is a terminal.
func startBar(stderr io.Writer, label, unit string, count *atomic.Int64) *cli.Progress {
	var to io.Writer
	width := func() int { return 80 }
	if f, ok := terminalOf(stderr); ok {
		to = stderr
		width = func() int {
			if w, _, err := term.GetSize(int(f.Fd())); err == nil {
				return w
			}
			return 80
		}
	}
	return cli.StartBar(to, width, label, unit, func() cli.Gauge { return cli.Gauge{Done: -1, Count: count.Load()} })
}

func printInspection(w cli.Page, r store.Inspection) error {
	tw := w.Columns()
	row := func(name, format string, args ...any) {
		fmt.Fprintf(tw, "%s\t%s\n", name, fmt.Sprintf(format, args...))
	}
	row("server", "%x, incarnation %d, data format %d", r.Identity.Process, r.Identity.Incarnation, r.Format)
	if r.Cluster == ([16]byte{}) {
		row("cluster", "none yet")
	} else {
		row("cluster", "%x, placement %v", r.Cluster, r.Placement)
	}
	row("created", "%s, last known to be running %s", day(r.Created), day(r.LastAlive))
	row("peers", "%d", len(r.Peers))
	row("records", "%s (%s tombstones, %s with a TTL); bytes: %s in keys, %s in values, %s on disk", cli.GroupDigits(r.Records),
		cli.GroupDigits(r.Tombstones), cli.GroupDigits(r.Expiring), cli.GroupDigits(r.KeyBytes), cli.GroupDigits(r.ValueBytes), cli.GroupDigits(r.DiskBytes))
	if r.Records > 0 {
		row("written", "%s to %s", day(time.UnixMilli(r.Oldest.Millis())), day(time.UnixMilli(r.Newest.Millis())))
	}
	row("corrupt", "%s", cli.GroupDigits(r.Corrupt))
	for _, key := range r.CorruptKeys {
		row("", "at or after key %q", key)
	}
	if r.Tree == "" {
		row("hash tree", "matches the records")
	} else {
		row("hash tree", "%s", r.Tree)
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(w)
	fmt.Fprintln(tw, "range ending at virtual node\trecords")
	for _, a := range r.Arcs {
		fmt.Fprintf(tw, "%s\t%s\n", a.Node.Short(), cli.GroupDigits(a.Records))
	}
	return tw.Flush()
}

func day(t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return t.UTC().Format(time.DateTime) + " UTC"
}

type inspectionJSON struct {
	Process     string            `json:"process"`
	Cluster     string            `json:"cluster"`             // empty: none yet
	Placement   string            `json:"placement,omitempty"` // of the keys of that cluster
	Incarnation uint64            `json:"incarnation"`
	Format      int               `json:"format"`
	Created     time.Time         `json:"created"`
	LastAlive   time.Time         `json:"last_alive"` // the year 1: never
	Peers       []string          `json:"peers"`
	Records     int64             `json:"records"`
	Tombstones  int64             `json:"tombstones"`
	Expiring    int64             `json:"expiring"`
	KeyBytes    int64             `json:"key_bytes"`
	ValueBytes  int64             `json:"value_bytes"`
	DiskBytes   int64             `json:"disk_bytes"`
	Oldest      string            `json:"oldest,omitempty"` // version
	Newest      string            `json:"newest,omitempty"`
	Corrupt     int64             `json:"corrupt"`
	CorruptKeys []string          `json:"corrupt_keys_base64"`
	Tree        string            `json:"tree,omitempty"` // what is wrong with it
	Arcs        []nodeRecordsJSON `json:"arcs"`
}

type nodeRecordsJSON struct {
	Node    string `json:"node"`
	Records int64  `json:"records"` // from the process's node before to this one
}

func printInspectionJSON(w io.Writer, r store.Inspection) error {
	out := inspectionJSON{
		Process: hex.EncodeToString(r.Identity.Process[:]), Incarnation: r.Identity.Incarnation, Format: r.Format, Created: r.Created, LastAlive: r.LastAlive,
		Peers: append([]string{}, r.Peers...), Records: r.Records, Tombstones: r.Tombstones, Expiring: r.Expiring,
		KeyBytes: r.KeyBytes, ValueBytes: r.ValueBytes, DiskBytes: r.DiskBytes, Corrupt: r.Corrupt, CorruptKeys: []string{}, Tree: r.Tree,
	}
	if r.Cluster != ([16]byte{}) {
		out.Cluster, out.Placement = hex.EncodeToString(r.Cluster[:]), r.Placement.String()
	}
	version := func(v node.Version) string {
		if v.IsZero() {
			return ""
		}
		return v.String()
	}
	out.Oldest, out.Newest = version(r.Oldest), version(r.Newest)
	for _, key := range r.CorruptKeys {
		out.CorruptKeys = append(out.CorruptKeys, base64.StdEncoding.EncodeToString(key))
	}
	for _, a := range r.Arcs {
		out.Arcs = append(out.Arcs, nodeRecordsJSON{a.Node.String(), a.Records})
	}
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(out)
}
