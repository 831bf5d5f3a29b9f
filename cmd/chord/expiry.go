package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/typed"
	"github.com/chordkv/chord/node"
)

// This file is what has to do with keys that expire: --ttl, touch and ttl.

// forever is the --ttl of what does not expire.
const forever = "forever"

// ttlFlag is how long what a write leaves is there.
type ttlFlag struct{ text string }

// add adds --ttl; otherwise says what holds without it.
func (f *ttlFlag) add(cmd *cobra.Command, otherwise string) {
	cmd.Flags().StringVar(&f.text, "ttl", "", "time to live: a `duration` such as 30s, 15m or 720h, or forever"+otherwise)
	cli.AlsoCalled(cmd, "ttl", "ex", "px", "expire", "expires", "expiry")
}

// keepsExpiry is what holds of operations that make the new value of the old one.
const keepsExpiry = " (default: unchanged)"

// apply sets the TTL of an operation.
func (f *ttlFlag) apply(op *node.Op) error {
	switch f.text {
	case "":
		return nil
	case forever:
		op.TTL = node.Forever
		return nil
	}
	ttl, err := typed.Duration(f.text)
	if err != nil {
		return cli.Usagef(`--ttl must be "forever" or a duration such as 30s, 15m or 720h (at most %.0fh), but is %q`, node.MaxTTL.Hours(), f.text)
	}
	op.TTL = ttl
	if ttl == 0 || ttl == node.Forever { // which are other words to CheckExpiry
		return cli.Usagef("--ttl must be at least 1ms, but is %v", ttl)
	}
	if err := op.CheckExpiry(time.Now()); err != nil {
		return cli.Usagef("--ttl: %s", strings.TrimPrefix(err.Error(), node.ErrInvalid.Error()+": "))
	}
	return nil
}

// untilText is the part of a line about a write that says when the key expires.
func untilText(r node.Result) string {
	if r.Expires == 0 {
		return ""
	}
	return ", expires " + time.UnixMilli(r.Expires).UTC().Format(time.DateTime) + " UTC"
}

func newTouch(a *app) *cobra.Command {
	var key keyFlags
	var ttl ttlFlag
	cmd := &cobra.Command{
		Use:   "touch KEY --ttl DURATION|forever",
		Short: "Set or clear a key's TTL",
		Long: `Set a key's TTL, counted from now, without changing its value. --ttl forever clears the TTL. If the
key does not exist, nothing changes and the exit code is 4.

If a response is lost, chord retries the request. The change is still applied only once.`,
		Example: `  chord touch session-42 --ttl 30m
  chord touch session-42 --ttl forever`,
		Args: key.count(0),
		RunE: func(cmd *cobra.Command, args []string) error {
			k, _, err := a.takeKey(&key, args)
			if err != nil {
				return err
			}
			op := node.Op{Kind: node.OpTouch, Key: k}
			if ttl.text == "" {
				return cli.Usagef("touch requires --ttl")
			}
			if err := ttl.apply(&op); err != nil {
				return err
			}
			return a.write(cmd.Context(), op, a.showWritten)
		},
	}
	key.add(cmd)
	ttl.add(cmd, "")
	return cmd
}

func newTTL(a *app) *cobra.Command {
	var key keyFlags
	cmd := &cobra.Command{
		Use:   "ttl KEY",
		Short: "Print a key's remaining TTL",
		Long: `Print the time until a key expires, or "forever" if it has no TTL. If the key does not exist, the
exit code is 3.

With -o json, the output is {"key","version","acks","expires","ttl_ms","forever"}. For a key without
a TTL, the "forever" field is true, and the "expires" and "ttl_ms" fields are omitted.`,
		Example: `  chord ttl session-42
  chord ttl session-42 -o json`,
		Args: key.count(0),
		RunE: func(cmd *cobra.Command, args []string) error {
			k, _, err := a.takeKey(&key, args)
			if err != nil {
				return err
			}
			return a.ttl(cmd.Context(), k)
		},
	}
	key.add(cmd)
	return cmd
}

func (a *app) ttl(ctx context.Context, key []byte) error {
	return a.withClient(ctx, func(ctx context.Context, c client) error {
		if err := checkPair(ctx, c, format.Pair{Key: key}); err != nil {
			return fmt.Errorf("ttl %s: %w", format.QuoteKey(key), err)
		}
		r, err := c.Do(ctx, node.Op{Kind: node.OpGet, Key: key, Bare: true, Level: a.globals.level})
		switch {
		case err != nil:
			return err
		case !r.Found:
			return notFound("ttl", key)
		case a.JSON():
			out := a.opResult(key, r)
			out.Existed = nil
			return a.PrintJSON(struct {
				opJSON
				Forever bool `json:"forever"`
			}{out, r.Expires == 0})
		case r.Expires == 0:
			_, err = fmt.Fprintln(a.Stdout, forever)
		case r.Left == node.MaxTTL: // the TTL may not fit in a time.Duration
			s := (r.Expires - time.Now().UnixMilli()) / 1000
			_, err = fmt.Fprintf(a.Stdout, "%dh%dm%ds\n", s/3600, s/60%60, s%60)
		default:
			_, err = fmt.Fprintln(a.Stdout, r.Left.Round(time.Millisecond))
		}
		return err
	})
}

// noteExpiring says that a file has lost the times at which keys expire.
func (a *app) noteExpiring(f format.Name, keys int64) {
	if keys > 0 && f != format.JSON {
		a.Note("The file omits the TTL of %s. Use --format json to keep TTLs.", cli.Plural(keys, "key"))
	}
}
