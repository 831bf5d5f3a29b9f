package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/node"
)

func newDel(a *app) *cobra.Command {
	var key keyFlags
	var condition conditionFlags
	cmd := &cobra.Command{
		Use:        "del KEY",
		Short:      "Delete a key",
		SuggestFor: []string{"rm", "remove", "unset"},
		Long: `Delete a key. If the key does not exist, the exit code is 3.

With --if-version, the key is deleted only if it has that version. If the version differs, the exit
code is 4, and the error shows the current version.`,
		Example: `  chord del hello
  chord del --key-hex 00ff01
  chord del lock --if-version 1700000000000.0-00000000000000ab`,
		Args: key.count(0),
		RunE: func(cmd *cobra.Command, args []string) error {
			k, _, err := a.takeKey(&key, args)
			if err != nil {
				return err
			}
			op := node.Op{Kind: node.OpDelete, Key: k}
			if err := condition.apply(&op); err != nil {
				return err
			}
			return a.del(cmd.Context(), op)
		},
	}
	key.add(cmd)
	condition.add(cmd, false)
	return cmd
}

func (a *app) del(ctx context.Context, op node.Op) error {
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
		if !r.Found {
			return notFound("delete", key)
		}
		a.noteReplaced(r)
		if a.JSON() {
			return a.PrintJSON(a.opResult(key, r))
		}
		a.showWritten(r)
		return nil
	})
}
