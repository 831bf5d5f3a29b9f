package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// This file implements "get --prefix" and "del --prefix".

// addPrefixFlag adds --prefix. CHORD_PREFIX may be set for "chord watch", and must never widen a delete.
func addPrefixFlag(cmd *cobra.Command, on *bool, verb string) {
	cmd.Flags().BoolVar(on, "prefix", false, verb+" all keys that start with KEY")
	cli.CommandLineOnly(cmd, "prefix")
	cli.AlsoCalled(cmd, "prefix", "recurse", "recursive")
	hintAtFlagErrors(cmd, func(err error) string {
		var refused *pflag.InvalidValueError
		if !errors.As(err, &refused) || refused.GetFlag().Name != "prefix" {
			return ""
		}
		return "The prefix is a separate argument: " + cmd.CommandPath() + " --prefix " + shell.Quote(refused.GetValue())
	})
}

// prefixFilter selects the users' keys of the selected database that start with a stored prefix.
func (a *app) prefixFilter(prefix []byte) census.Filter {
	return census.Filter{Databases: census.Database(a.globals.db), Prefix: prefix}
}

func (a *app) scanPrefix(ctx context.Context, c client, prefix []byte, opts rpc.ScanOptions, fn func(node.Record) error) error {
	filter := a.prefixFilter(prefix)
	opts.Level, opts.Only = a.globals.level, filter.Selects
	return c.Scan(census.WithFilter(ctx, filter), ring.FullArc(), node.Cursor{}, opts, fn)
}

func (a *app) getPrefix(ctx context.Context, prefix []byte) error {
	c, _, err := a.openWithLimits(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	m := &batch{a: a, c: c, op: node.Op{Kind: node.OpGet}, name: "get --prefix"}
	err = a.scanPrefix(ctx, c, prefix, rpc.ScanOptions{}, func(record node.Record) error {
		r, err := m.whole(ctx, record.Key, resultOf(&record))
		if ctx.Err() != nil || err == nil && !r.Found { // a collection may have been deleted meanwhile
			return ctx.Err()
		}
		return m.show(record.Key, r, err)
	})
	if err != nil {
		return err
	}
	a.notePattern(a.shownKey(prefix), m.keys)
	return m.outcome()
}

// deletePage is how many keys a prefixDeleter deletes at once.
const deletePage = 512

// prefixDeleter deletes the keys of a scan, one page at a time.
type prefixDeleter struct {
	c       client
	page    []node.Op
	unfreed int64 // deleted values whose blocks or pages remain
	deleted atomic.Int64
	part    atomic.Uint64 // the bits of the fraction of the ring that has been scanned
}

// flush deletes the page and returns its first error. An interruption does not cancel it, because that would leave the
// count uncertain, and the blocks of deleted values behind.
func (d *prefixDeleter) flush(ctx context.Context) (err error) {
	for _, answer := range rpc.DoAll(context.WithoutCancel(ctx), d.c.Do, d.page) {
		err = cmp.Or(err, answer.Err)
		if answer.Err == nil && answer.Result.Found {
			d.deleted.Add(1)
		}
		if answer.Err == nil && answer.Result.Replaced != nil {
			d.unfreed++
		}
	}
	d.page = d.page[:0]
	return err
}

// deletedJSON is the summary of "del --prefix".
type deletedJSON struct {
	Keys     int64 `json:"keys"`
	DryRun   bool  `json:"dry_run"`
	Complete bool  `json:"complete"`
}

func (a *app) delPrefix(ctx context.Context, prefix []byte, dryRun bool) error {
	if len(a.shownKey(prefix)) == 0 {
		return cli.Usagef("del: the prefix is empty, so it would match every key").
			WithHint(`To delete all keys, pipe "chord keys -0" into "chord del -0 -"%s. Give both commands the same --server and --db as this one.`, shell.Local().PipeWarning())
	}
	c, _, err := a.openWithLimits(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if dryRun {
		return a.previewDelete(ctx, c, prefix)
	}
	d := &prefixDeleter{c: c}
	bar := a.startProgress("delete", "keys", func() cli.Gauge {
		return cli.Gauge{Done: math.Float64frombits(d.part.Load()), Count: d.deleted.Load()}
	})
	opts := rpc.ScanOptions{Bare: true, Progress: func(done float64) { d.part.Store(math.Float64bits(done)) }}
	err = a.scanPrefix(ctx, c, prefix, opts, func(r node.Record) error {
		d.page = append(d.page, node.Op{Kind: node.OpDelete, Key: bytes.Clone(r.Key), Level: a.globals.level})
		if len(d.page) < deletePage || ctx.Err() != nil {
			return ctx.Err()
		}
		return d.flush(ctx)
	})
	if err == nil {
		err = d.flush(ctx)
	}
	bar.Stop()
	a.noteUnfreed(d.unfreed)
	deleted := d.deleted.Load()
	if err != nil {
		err = incompleteDelete(err, deleted)
	} else {
		a.notePattern(a.shownKey(prefix), deleted)
	}
	if a.JSON() {
		return cmp.Or(err, a.PrintJSON(deletedJSON{Keys: deleted, Complete: err == nil}))
	}
	a.Printf("%s deleted\n", cli.Plural(deleted, "key"))
	return err
}

func incompleteDelete(err error, deleted int64) error {
	f := explain(err)
	if deleted == 0 && f.Exit == cli.ExitPermission { // repeating the command would not help
		return f
	}
	if deleted > 0 && f.Exit == cli.ExitUnavailable { // that code promises that nothing was changed
		f.Exit, f.Code = cli.ExitOther, "INCOMPLETE"
	}
	f.Hint = strings.TrimSpace("Deleting a prefix is not atomic. Repeat the command to delete the remaining keys. " + f.Hint)
	return f
}

func (a *app) previewDelete(ctx context.Context, c client, prefix []byte) error {
	var keys int64
	err := a.scanPrefix(ctx, c, prefix, rpc.ScanOptions{Bare: true}, func(r node.Record) error {
		keys++
		return a.printKey(&r, unknownSize, false)
	})
	if err != nil {
		return err
	}
	a.notePattern(a.shownKey(prefix), keys)
	if a.JSON() {
		return a.PrintJSON(deletedJSON{Keys: keys, DryRun: true, Complete: true})
	}
	a.Printf("dry run: %s would be deleted\n", cli.Plural(keys, "key"))
	return nil
}
