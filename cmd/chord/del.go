package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
)

const delLong = `Delete one or more keys. If a key does not exist, the exit code is 3, unless you give --missing-ok.
Several keys are deleted as by "chord mdel": each succeeds or fails on its own. The argument "-" means
standard input only with -0.

With --if-version, the key is deleted only if it has that version. If the version differs, the exit
code is 4, and the error shows the current version.

With --prefix, KEY is a literal prefix, which must not be empty. The command deletes the matching
keys of one database, and prints their number. It is not atomic: a key that is written meanwhile may
remain, and a failure leaves some keys deleted. It can be repeated, and exits with code 0 even if no
key matches. With -o json, the summary has the fields "keys", "dry_run" and "complete".`

type delFlags struct {
	key                  keyFlags
	condition            conditionFlags
	prefix, dryRun, null bool
	missingOK            bool
}

func newDel(a *app) *cobra.Command {
	var f delFlags
	cmd := &cobra.Command{
		Use:        "del KEY...",
		Short:      "Delete keys",
		SuggestFor: []string{"rm", "remove", "unset"},
		Long:       delLong,
		Example: `  chord del hello photo
  chord del --key-hex 00ff01
  chord del lock --if-version 1700000000000.0-00000000000000ab
  chord del --prefix tmp/ --dry-run
  chord keys -0 jobs/ | grep -z '/done$' | chord del -0 -`,
		Args: func(cmd *cobra.Command, args []string) error {
			if f.dryRun && !f.prefix { // checked before CHORD_DRY_RUN is read, which may be meant for "chord import"
				return cli.Usagef("--dry-run requires --prefix")
			}
			if len(args) > 1 && !f.key.given() {
				return nil
			}
			return f.key.count(0)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error { return a.runDel(cmd.Context(), f, args) },
	}
	f.key.add(cmd)
	f.condition.add(cmd, false)
	addPrefixFlag(cmd, &f.prefix, "delete")
	addNullFlag(cmd, &f.null)
	addMissingOKFlag(cmd, &f.missingOK)
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "with --prefix, list the keys and delete nothing")
	return cmd
}

func addMissingOKFlag(cmd *cobra.Command, to *bool) {
	cmd.Flags().BoolVar(to, "missing-ok", false, "succeed even if a key does not exist")
}

func (a *app) runDel(ctx context.Context, f delFlags, args []string) error {
	op, several := node.Op{Kind: node.OpDelete}, len(args) > 1 || f.null
	switch {
	case f.condition.version != "" && (several || f.prefix):
		return cli.Usagef("--if-version requires a single key")
	case several && (f.prefix || f.key.given()):
		return cli.Usagef("--prefix, --key-hex and --key-file cannot be used with several keys or -0")
	case several && slices.Contains(args, ""):
		return cli.Usagef("del: one of the keys is empty")
	case several:
		return a.runBatch(ctx, op, args, batchInput{format: string(format.Keys), null: f.null, missingOK: f.missingOK})
	}
	key, _, err := a.takeKey(&f.key, args)
	if err != nil {
		return err
	}
	if f.prefix {
		return a.delPrefix(ctx, key, f.dryRun)
	}
	op.Key = key
	if err := f.condition.apply(&op); err != nil {
		return err
	}
	return a.del(ctx, op, f.missingOK)
}

func (a *app) del(ctx context.Context, op node.Op, missingOK bool) error {
	key := op.Key
	return a.withClient(ctx, func(ctx context.Context, c client) error {
		if err := checkPair(ctx, c, format.Pair{Key: key}); err != nil {
			return fmt.Errorf("delete %s: %w", format.QuoteKey(key), err)
		}
		op.Level, op.Request = a.globals.level, newRequestID()
		r, err := c.Do(ctx, op)
		if err != nil {
			return err
		}
		if !r.Found && string(a.shownKey(key)) == "-" {
			return notFound("delete", key).WithHint(`The argument "-" means standard input only with -0: chord keys -0 PREFIX | chord del -0 -`)
		}
		if !r.Found && !missingOK {
			return notFound("delete", key)
		}
		a.noteReplaced(r)
		if a.JSON() {
			return a.PrintJSON(a.opResult(key, r))
		}
		if r.Found {
			a.showWritten(r)
		}
		return nil
	})
}
