package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/conflict"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/chunk"
)

func newConflicts(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "conflicts",
		Short: "List and restore values that lost against a newer write",
		Long: `List the conflicts of a peer-to-peer ring. If two peers write a key while they are apart, the newer
value wins, and the ring keeps the older one as a conflict until you discard it or it expires.

Each line has the conflict's ID, the time of the write (UTC), the peer that accepted it, the size
in bytes, and the key. The commands need a token for all keys.`,
		Example: `  chord conflicts
  chord conflicts get 6f1c0a52d3e94b70 > notes.txt
  chord conflicts restore 6f1c0a52d3e94b70
  chord conflicts discard 6f1c0a52d3e94b70`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withConflicts(cmd.Context(), nil, a.listConflicts)
		},
	}
	add := func(use, short string, args cobra.PositionalArgs, f func(context.Context, client, []*conflict.Conflict) error) {
		cmd.AddCommand(&cobra.Command{
			Use: use, Short: short, Args: cli.Args(args), Example: "  chord conflicts " + strings.Fields(use)[0] + " 6f1c0a52d3e94b70",
			RunE: func(cmd *cobra.Command, ids []string) error { return a.withConflicts(cmd.Context(), ids, f) },
		})
	}
	add("get ID", "Print the value of a conflict", cobra.ExactArgs(1), a.getConflict)
	add("restore ID", "Overwrite the key with the value of a conflict, and keep the conflict", cobra.ExactArgs(1), a.restoreConflict)
	add("discard ID...", "Delete conflicts on all peers", cobra.MinimumNArgs(1), a.discardConflicts)
	return cmd
}

// withConflicts calls f with the conflicts that have the given IDs, or with all if there are no IDs.
func (a *app) withConflicts(ctx context.Context, ids []string, f func(context.Context, client, []*conflict.Conflict) error) error {
	c, _, err := a.openWithLimits(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	all, err := conflict.List(ctx, c)
	if err != nil {
		return err
	}
	byID := make(map[string][]*conflict.Conflict)
	for _, x := range all {
		byID[x.ID()] = append(byID[x.ID()], x)
	}
	if len(ids) > 0 {
		all = nil
	}
	for _, id := range ids {
		if byID[id] == nil {
			return &cli.Failure{Exit: cli.ExitNotFound, Code: "NOT_FOUND", Message: fmt.Sprintf("no conflict has the ID %q", id), Hint: `Run "chord conflicts" to list them.`}
		}
		all = append(all, byID[id]...)
	}
	return f(ctx, c, all)
}

// distinct removes the copies of other keepers from a list of conflicts.
func distinct(all []*conflict.Conflict) []*conflict.Conflict {
	return slices.CompactFunc(slices.Clone(all), func(x, y *conflict.Conflict) bool { return x.ID() == y.ID() })
}

type conflictJSON struct {
	ID string `json:"id"`
	keyJSON
	Database int       `json:"db"`
	Time     time.Time `json:"time"`
	Author   string    `json:"author"`
}

func (a *app) listConflicts(ctx context.Context, c client, all []*conflict.Conflict) error {
	if len(all) == 0 {
		a.Note("There are no conflicts.")
		return nil
	}
	view, _ := dash.Collect(ctx, a.globals.servers, c) // Without an operator's token, the authors are shown by their IDs.
	for _, x := range distinct(all) {
		out := conflictJSON{ID: x.ID(), Database: keyspace.DatabaseOf(x.Key), Time: time.UnixMilli(x.Version.Millis()).UTC(), Author: x.Author()}
		if i := slices.IndexFunc(view.Processes, func(p doctor.Process) bool { return strings.HasPrefix(p.ID, out.Author) }); i >= 0 {
			out.Author = view.Processes[i].Addr
		}
		out.Key, out.KeyBase64 = format.TextOrBase64(x.Key[len(keyspace.DatabasePrefix(out.Database)):])
		out.Size = &x.Bytes
		var err error
		if a.JSON() {
			err = a.PrintJSON(out)
		} else {
			_, err = fmt.Fprintf(a.Page(), "%s  %s  %s  %d  %s\n", out.ID, out.Time.Format(time.DateTime), out.Author, x.Bytes, format.QuoteKey(x.Key))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *app) getConflict(ctx context.Context, c client, copies []*conflict.Conflict) error {
	x := copies[0]
	switch {
	case a.JSON():
		return cli.Usagef("conflicts get prints only the value, and has no JSON output")
	case x.Form != node.Plain:
		return &cli.Failure{
			Exit: cli.ExitPrecondition, Code: "WRONG_FORM", Message: fmt.Sprintf("the conflict holds a %v, not a string", x.Form),
			Hint: `Restore it, and read the key with a Redis client.`,
		}
	}
	value, err := x.Open(ctx, c)
	if err != nil {
		return err
	}
	defer value.Close()
	return a.streamValue(func(w io.Writer) error {
		_, err := io.Copy(w, value)
		return err
	})
}

func (a *app) restoreConflict(ctx context.Context, c client, copies []*conflict.Conflict) error {
	x := copies[0]
	if x.Expired() { // The put would delete the key.
		return &cli.Failure{Exit: cli.ExitPrecondition, Code: "EXPIRED", Message: "the value of the conflict has expired, so the key was not changed"}
	}
	value, err := x.Open(ctx, c)
	if err != nil {
		return err
	}
	defer value.Close()
	var r node.Result
	if x.Chunked {
		var u chunk.Uploaded
		u, err = chunk.Upload(ctx, c, x.Key, value, x.Bytes, chunk.Options{Level: a.globals.level})
		r = u.Result
	} else {
		put := node.Op{Kind: node.OpPut, Key: x.Key, Level: a.globals.level, Form: x.Form, Flags: x.Flags, Expires: x.Expires}
		if put.Value, err = io.ReadAll(value); err == nil {
			r, err = c.Do(ctx, put)
		}
	}
	if err != nil {
		return err
	}
	a.noteReplaced(r)
	if a.JSON() {
		return a.PrintJSON(a.opResult(x.Key, r))
	}
	a.Printf("ok: restored %s as version %s\n", format.QuoteKey(x.Key), r.Version)
	return nil
}

func (a *app) discardConflicts(ctx context.Context, c client, all []*conflict.Conflict) error {
	if err := conflict.DiscardAll(ctx, c, all); err != nil {
		return err
	}
	n := int64(len(distinct(all)))
	if a.JSON() {
		return a.PrintJSON(map[string]int64{"discarded": n})
	}
	a.Printf("ok: discarded %s\n", cli.Plural(n, "conflict"))
	return nil
}

// scanOrphans calls fn with the conflicts that no running peer has set aside, so that the exports of all running peers
// together still have every value.
func (a *app) scanOrphans(ctx context.Context, c client, all []*conflict.Conflict, only func(key []byte) bool, fn func(node.Record) error) error {
	if len(all) == 0 {
		return nil
	}
	view, _ := dash.Collect(ctx, a.globals.servers, c) // After an error, the export has more lines than it needs.
	kept := make(map[string]bool)
	for _, x := range all {
		isKeeper := func(p doctor.Process) bool { return p.ID == x.Keeper && p.State == doctor.Alive }
		kept[x.ID()] = kept[x.ID()] || slices.ContainsFunc(view.Processes, isKeeper)
	}
	orphans := slices.DeleteFunc(distinct(all), func(x *conflict.Conflict) bool { return kept[x.ID()] || !only(x.Key) })
	// Bound: each turn reads at least one conflict.
	for len(orphans) > 0 {
		records, errs := conflict.NextRecords(ctx, c, orphans)
		for i, r := range records {
			if x := orphans[i]; errs[i] != nil {
				a.Note(`The export lacks a conflict of %s: %v. Run "chord conflicts get %s" to read it.`, format.QuoteKey(x.Key), errs[i], x.ID())
			} else if err := fn(r); err != nil {
				return err
			}
		}
		orphans = orphans[len(records):]
	}
	return nil
}
