package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// watchFlags are where a watch begins and ends.
type watchFlags struct {
	prefix  bool
	after   string
	changes bool
	count   int
}

// eventJSON is what watch prints with -o json.
type eventJSON struct {
	format.JSONPair
	Version string `json:"version"`
	Deleted bool   `json:"deleted"`
	Undone  bool   `json:"undone,omitempty"` // what was printed before is gone, and this is older
}

func newWatch(a *app) *cobra.Command {
	var key keyFlags
	var flags watchFlags
	cmd := &cobra.Command{
		Use:   "watch KEY",
		Short: "Stream changes to a key or key prefix",
		Long: `Print a key's current value, then print each change until interrupted. If the key has never existed,
nothing is printed until it is created.

Each line has three tab-separated fields: the version, the operation ("put" or "del"), and the
value. Special characters are escaped as "\t", "\n", "\r", "\\" or "\xHH". If a value was stored
with "chord put --chunked", the operation is "large" and the value is omitted; read it with "chord
get".

With -o json, each line is an object with the fields "key", "value", "version" and "deleted". A
chunked value is marked "manifest":true. A key or value that is not valid UTF-8 appears in the field
"key_base64" or "value_base64".

Changes in quick succession may be coalesced, so that only the latest is printed. The printed
versions increase, even across a failover. However, restoring the ring from a backup can revert the
key to an older version. In that case, chord prints the older version, marked "undone":true in JSON,
and writes a warning to standard error. If no server can serve the watch for 30 seconds, the exit
code is 5. To resume a watch, pass the last printed version to --after.

With --prefix, KEY is a prefix ('' matches every key), and each line has the key before the value.
Existing keys are printed first, in no particular order, and a note on standard error marks the end
of that list. After that, each key's changes are printed in version order. Expirations appear a few
seconds late.

With --prefix, the command keeps running when servers join, leave or crash, but exits with code 5 if
the ring is restored from a backup. To suppress duplicate lines, chord remembers the last million
keys, which takes about 130 MB of memory. If more than a million keys match the prefix, a line may
be repeated.`,
		Example: `  chord watch hello
  chord watch jobs --changes -o json | while read -r line; do ...; done
  chord watch leader --changes --count 1
  chord watch hello --after 1700000000000.0-00000000000000ab
  chord watch --prefix jobs/ --changes`,
		Args: key.count(0),
		RunE: func(cmd *cobra.Command, args []string) error {
			k, _, err := a.takeKey(&key, args)
			if err != nil {
				return err
			}
			if flags.prefix {
				return a.watchPrefix(cmd.Context(), k, flags)
			}
			return a.watch(cmd.Context(), k, flags)
		},
	}
	key.add(cmd)
	cmd.Flags().BoolVar(&flags.prefix, "prefix", false, "watch all keys that start with KEY")
	cmd.Flags().StringVar(&flags.after, "after", "", "print only changes newer than this `version`")
	cmd.Flags().BoolVar(&flags.changes, "changes", false, "skip the current values and print only changes")
	cmd.Flags().IntVar(&flags.count, "count", 0, "exit after this many lines; 0 means no limit")
	return cmd
}

func (a *app) watchPrefix(ctx context.Context, prefix []byte, flags watchFlags) error {
	switch {
	case flags.count < 0:
		return cli.Usagef("--count must not be negative, but is %d", flags.count)
	case flags.after != "":
		return cli.Usagef("--after and --prefix cannot be used together")
	}
	c, err := a.open()
	if err != nil {
		return err
	}
	defer c.Close()
	if err := a.checkDatabase(ctx, c); err != nil {
		return err
	}
	opts := rpc.PrefixOptions{
		Changes: flags.changes,
		Only:    a.listed,
		Begun:   func(processes int) { a.Note("Now watching %s for changes.", pluralServers(processes)) },
	}
	count := counted(flags.count)
	return ended(c.WatchPrefix(ctx, prefix, opts, chunk.Changes(ctx, c, func(key []byte, r node.Result) error {
		if err := a.showEvent(key, r, true); err != nil {
			return err
		}
		return count()
	})))
}

// counted returns what to call after each line, which says io.EOF after so many.
func counted(lines int) func() error {
	return func() error {
		if lines--; lines == 0 {
			return io.EOF
		}
		return nil
	}
}

// ended is the error of a watch: none if counted has ended it.
func ended(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (a *app) watch(ctx context.Context, key []byte, flags watchFlags) error {
	var after node.Version
	switch {
	case flags.count < 0:
		return cli.Usagef("--count must not be negative, but is %d", flags.count)
	case flags.after != "" && flags.changes:
		return cli.Usagef("--after and --changes cannot be used together")
	case flags.after != "":
		v, err := node.ParseVersion(flags.after)
		if err != nil {
			return cli.Usagef("--after: %v", err)
		}
		after = v
	}
	c, err := a.open()
	if err != nil {
		return err
	}
	defer c.Close()
	if err := a.checkDatabase(ctx, c); err != nil {
		return err
	}
	start := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, a.globals.timeout)
		defer cancel()
		if err := checkPair(ctx, c, format.Pair{Key: key}); err != nil {
			return fmt.Errorf("watch %s: %w", format.QuoteKey(key), err)
		}
		if flags.changes {
			r, err := c.Do(ctx, node.Op{Kind: node.OpGet, Key: key})
			after = r.Version
			return err
		}
		return nil
	}
	if err := start(ctx); err != nil {
		return err
	}
	count := counted(flags.count)
	show := chunk.Changes(ctx, c, func(key []byte, r node.Result) error {
		if err := a.showEvent(key, r, false); err != nil {
			return err
		}
		return count()
	})
	return ended(c.Watch(ctx, key, after, func(r node.Result) error { return show(key, r) }))
}

// showEvent prints what a key has now, and in text the key if withKey.
func (a *app) showEvent(key []byte, r node.Result, withKey bool) error {
	switch {
	case r.Undone && r.Version.IsZero():
		a.Note("The ring has no record of this key: either the ring was restored from a backup, or the key was deleted long ago.")
	case r.Undone:
		a.Note("The ring was restored from a backup, so the key has reverted to an older version.")
	}
	if a.JSON() {
		out := eventJSON{Version: r.Version.String(), Deleted: !r.Found, Undone: r.Undone}
		out.Key, out.KeyBase64 = format.TextOrBase64(a.shownKey(key))
		if out.Manifest = r.Manifest; r.Found && !r.Manifest {
			out.SetValue(r.Value, r.Flags, r.Form)
		}
		return a.PrintJSON(out)
	}
	what := "put"
	if text, _ := format.CollectionJSON(r.Form, r.Value, ","); text != nil {
		r.Value = text
	}
	switch {
	case !r.Found:
		what, r.Value = "del", nil
	case r.Manifest:
		what, r.Value = "large", nil
	}
	line := fmt.Appendf(nil, "%v\t", r.Version)
	p := format.Pair{Key: []byte(what), Value: r.Value}
	if withKey {
		line = fmt.Appendf(line, "%s\t", what)
		p.Key = a.shownKey(key)
	}
	_, err := a.Stdout.Write(format.TSV.AppendLine(line, p))
	return err
}
