package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// keysPage is how many keys a terminal gets at a time.
const keysPage = 1000

// listing is what "chord keys" lists.
type listing struct {
	prefix, after []byte
	long, null    bool
	limit         int // 0: all
}

func newKeys(a *app) *cobra.Command {
	var l listing
	var after string
	cmd := &cobra.Command{
		Use:        "keys [PREFIX]",
		Short:      "List keys",
		SuggestFor: []string{"list", "ls", "scan"},
		Long: `List all keys, or those that start with PREFIX, one per line. Keys are listed in hash order, not
sorted. The command scans the whole database even when given a prefix, which can take a while.

On a terminal, the list stops after 1,000 keys and shows how to continue.

Backslashes, control characters and invalid UTF-8 are escaped. With -0, each key is printed as it is
and ends with a NUL, for "chord mget -0", "chord del -0" and "xargs -0". Keys that contain a NUL are
then omitted, and the exit code is 1.`,
		Example: `  chord keys
  chord keys jobs/ --long
  chord keys --limit 0 -o json`,
		Args: cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				l.prefix = []byte(args[0])
			}
			l.prefix = a.storedKey(l.prefix)
			if l.null && (l.long || a.JSON()) {
				return cli.Usagef("-0 cannot be used with --long or -o json")
			}
			if l.limit < 0 {
				return cli.Usagef("--limit must not be negative, but is %d", l.limit)
			}
			if !cmd.Flags().Changed("limit") && a.StdoutTTY && !a.JSON() {
				l.limit = keysPage
			}
			if cmd.Flags().Changed("after") {
				var err error
				if l.after, err = format.Unescape([]byte(after)); err != nil {
					return cli.Usagef("--after %q: %v", after, err)
				}
				l.after = a.storedKey(l.after)
			}
			return a.keys(cmd.Context(), l)
		},
	}
	cmd.Flags().BoolVarP(&l.long, "long", "l", false, "also show each value's size in bytes and its expiry time (UTC)")
	cmd.Flags().BoolVarP(&l.null, "null", "0", false, "end each key with a NUL instead of a newline, and do not escape it")
	cmd.Flags().IntVar(&l.limit, "limit", 0, "maximum number of keys to list; 0 lists all")
	cmd.Flags().StringVar(&after, "after", "", "continue after this `key`, as printed by an earlier listing")
	hintAtFlagErrors(cmd, func(err error) string {
		var unknown *pflag.NotExistError
		if !errors.As(err, &unknown) || unknown.GetSpecifiedName() != "prefix" {
			return ""
		}
		return "The prefix needs no flag: chord keys PREFIX"
	})
	return cmd
}

var errEnoughKeys = errors.New("key limit reached")

type keyJSON struct {
	Key       *string `json:"key,omitempty"`
	KeyBase64 *[]byte `json:"key_base64,omitempty"`
	Size      *int64  `json:"size,omitempty"`
	Expires   *string `json:"expires,omitempty"`
}

func (a *app) keys(ctx context.Context, l listing) error {
	var last []byte
	listed, omitted := 0, int64(0)
	c, _, err := a.openWithLimits(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	opts := rpc.ScanOptions{Level: a.globals.level, KeysOnly: !l.long, Only: func(key []byte) bool {
		return bytes.HasPrefix(key, l.prefix) && a.listed(key)
	}}
	filter := census.Filter{Databases: census.Database(a.globals.db), Prefix: l.prefix}
	err = c.Scan(census.WithFilter(ctx, filter), ring.FullArc(), node.Cursor{Key: l.after}, opts, func(r node.Record) error {
		if l.limit > 0 && listed == l.limit {
			return errEnoughKeys
		}
		size := int64(unknownSize)
		if l.long {
			var there bool
			var err error
			if size, there, err = sizeOfRecord(ctx, c, &r); !there {
				return err
			}
		}
		listed++
		last = append(last[:0], a.shownKey(r.Key)...)
		switch {
		case !l.null:
			return a.printKey(&r, size, l.long)
		case bytes.IndexByte(last, 0) >= 0: // the reader would take it for two other keys
			omitted++
			return nil
		}
		return a.printValue(append(last, 0))
	})
	if errors.Is(err, errEnoughKeys) {
		a.Note("There are more keys. Continue with --after %s, or list all with --limit 0.", shell.Quote(string(format.AppendEscaped(nil, last))))
		err = nil
	}
	if err == nil && omitted > 0 {
		return &cli.Failure{
			Exit: cli.ExitOther, Code: "INCOMPLETE", Message: "keys: omitted " + cli.Plural(omitted, "key") + " with a NUL byte",
			Hint: `Omit -0, and read the list with "chord mget --format tsv -" or "chord mdel --format tsv -".`,
		}
	}
	if err == nil && l.after == nil {
		a.notePattern(a.shownKey(l.prefix), int64(listed))
	}
	if emptyDatabase := err == nil && listed == 0 && len(a.shownKey(l.prefix)) == 0 && l.after == nil; emptyDatabase {
		a.noteSingleShardKeys(ctx, c)
	}
	return err
}

// wholeRecord gives what a scan has met all of its elements, if it is a large collection. If that has changed since, it
// is as it is now. It returns false if there is none any more, and collection.ErrTooMuch if it is over MaxCollection.
func wholeRecord(ctx context.Context, c client, r *node.Record) (there bool, err error) {
	found, err := chunk.Whole(ctx, c, r.Key, resultOf(r))
	if err != nil {
		return false, err
	}
	if found.Form != node.Plain && len(found.Value) > format.MaxCollection {
		return false, collection.ErrTooMuch
	}
	setResult(r, found)
	return found.Found, nil
}

// resultOf returns the result of a get that finds a record.
func resultOf(r *node.Record) node.Result {
	return node.Result{Found: true, Value: r.Value, Version: r.Version, Expires: r.Expires, Manifest: r.Manifest, Flags: r.Flags, Form: r.Form}
}

// setResult is the inverse of resultOf.
func setResult(r *node.Record, found node.Result) {
	r.Value, r.Version, r.Expires, r.Manifest, r.Flags, r.Form = found.Value, found.Version, found.Expires, found.Manifest, found.Flags, found.Form
}

const unknownSize = -1

// sizeOfRecord returns the size of a scanned key's whole value. The size is an estimate if a collection is too large to
// be read at once, and unknownSize if a collection is corrupt. It reports false if the key has been deleted meanwhile.
func sizeOfRecord(ctx context.Context, c client, r *node.Record) (size int64, there bool, err error) {
	there, err = wholeRecord(ctx, c, r)
	switch {
	case errors.Is(err, collection.ErrTooMuch):
		do := func(ops []node.Op) []node.Answer { return rpc.DoAll(ctx, c.Do, ops) }
		if n, err := collection.EstimateSize(do, r.Key, node.Result{Found: true, Form: r.Form, Value: r.Value}); err == nil {
			return int64(n), true, nil
		}
		return unknownSize, true, nil
	case errors.Is(err, node.ErrCorrupt):
		return unknownSize, true, nil
	}
	if m, err := chunk.ParseManifest(r.Value); r.Manifest && err == nil {
		return m.Size, there, nil
	}
	return int64(len(r.Value)), there, err
}

func (a *app) printKey(r *node.Record, size int64, long bool) error {
	known := size != unknownSize
	if a.JSON() {
		var out keyJSON
		if out.Key, out.KeyBase64 = format.TextOrBase64(a.shownKey(r.Key)); long {
			if out.Expires = format.ExpiryText(r.Expires); known {
				out.Size = &size
			}
		}
		return a.PrintJSON(out)
	}
	line := format.AppendEscaped(nil, a.shownKey(r.Key))
	if long {
		expires := "-"
		if r.Expires != 0 {
			expires = time.UnixMilli(r.Expires).UTC().Format(time.DateTime)
		}
		shown := "-"
		if known {
			shown = cli.GroupDigits(size)
		}
		line = fmt.Appendf(nil, "%10s  %-19s  %s", shown, expires, line)
	}
	_, err := a.Stdout.Write(append(line, '\n'))
	return err
}
