package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/chunk"
)

func newGet(a *app) *cobra.Command {
	var key keyFlags
	var to string
	var prefix bool
	var retryFor time.Duration
	cmd := &cobra.Command{
		Use:        "get KEY",
		Short:      "Print the value of a key",
		SuggestFor: []string{"read", "cat", "show", "exists", "has"},
		Long: `Print the exact bytes of a key's value. On a terminal, control characters are escaped, and a
final newline is added if the value lacks one. If the key does not exist, the exit code is 3.

A chunked value is one that was stored in blocks by "chord put --chunked". If it is 64 MiB or
smaller, it is downloaded completely before it is printed. A larger value is streamed, and each
block is verified before it is printed.

With --to, a chunked value is downloaded to FILE.part, which is renamed to FILE when it is complete.
If the download is interrupted, run the same command again to resume it. An existing FILE is
replaced only when the download is complete, and keeps its mode and owner. If FILE is a pipe or a
device, chord writes to it directly.

Redis collections are printed as JSON: a hash as an object, a list or set as an array, and a sorted
set as an array of [member, score] pairs. If any element is not valid UTF-8, all elements are
base64-encoded.

With --prefix, KEY is a literal prefix. The matching keys and their values are printed in hash order,
as by "chord mget": collections need -o json, and chunked values are reported as errors. If no key
matches, the exit code is 0.

With --consistency one, a single replica responds, so the value may be stale.

With -o json, the output is an object with the fields "key", "value", "version" and "acks" (the
number of replicas that responded). If the key has a TTL, the object also has "expires" and
"ttl_ms". The field "flags" holds any flags that a memcached client stored with the value. The field
"form" gives the type of a Redis collection. A key or value that is not valid UTF-8 appears as
key_base64 or value_base64.`,
		Example: `  chord get hello
  chord get --prefix config/
  chord get photo > cat.jpg
  chord get backup --to backup.tar
  chord get cart | jq .apples
  chord get hello -o json --consistency all`,
		Args: key.count(0),
		RunE: func(cmd *cobra.Command, args []string) error {
			k, _, err := a.takeKey(&key, args)
			if err != nil {
				return err
			}
			if prefix && to != "" {
				return cli.Usagef("--prefix and --to cannot be used together").WithHint(`Use "chord export --prefix".`)
			}
			if prefix {
				return a.getPrefix(cmd.Context(), k)
			}
			return a.get(cmd.Context(), k, to, retryFor)
		},
	}
	key.add(cmd)
	addPrefixFlag(cmd, &prefix, "print")
	cmd.Flags().StringVar(&to, "to", "", "write the value to this `file`")
	addRetryFor(cmd, &retryFor)
	return cmd
}

func (a *app) get(ctx context.Context, key []byte, to string, retryFor time.Duration) error {
	if err := checkRetryFor(retryFor); err != nil {
		return err
	}
	if isStdout(to) {
		to = ""
	}
	for {
		again, err := a.getOnce(ctx, key, to, retryFor)
		if !again || ctx.Err() != nil {
			return err
		}
	}
}

// getOnce prints what a key has, unless that is replaced before it could.
func (a *app) getOnce(ctx context.Context, key []byte, to string, retryFor time.Duration) (again bool, err error) {
	all := ctx // --timeout is for the first read alone
	err = a.withClient(ctx, func(ctx context.Context, c client) error {
		if err := checkPair(ctx, c, format.Pair{Key: key}); err != nil {
			return fmt.Errorf("get %s: %w", format.QuoteKey(key), err)
		}
		r, err := c.Do(ctx, node.Op{Kind: node.OpGet, Key: key, Level: a.globals.level})
		if err != nil {
			return err
		}
		if r, err = chunk.Whole(all, c, key, r); err != nil {
			return err
		}
		if !r.Found {
			return notFound("get", key).WithHint("%s", cmp.Or(a.singleShardKeyHint(ctx, c, key), escapeHint(key)))
		}
		if isLarge(r.Form, r.Value) {
			return &cli.Failure{
				Exit: cli.ExitPrecondition, Code: "WRONG_FORM", Message: fmt.Sprintf("get %s: the key holds a %v that is too large for this command", format.QuoteKey(key), r.Form),
				Hint: "Read it with a Redis client.",
			}
		}
		if r.Form != node.Plain && (to != "" || !a.JSON()) {
			if r.Value = format.IndentCollection(r.Form, r.Value); r.Value == nil {
				return notPlain(key, r.Form)
			}
		}
		switch {
		case r.Manifest:
			again, err = a.getChunked(all, c, key, r, to, retryFor)
			return err
		case to != "":
			return a.getToFile(key, r, to)
		}
		if a.JSON() {
			out := a.opResult(key, r)
			out.SetValue(r.Value, r.Flags, r.Form)
			out.Existed = nil
			return a.PrintJSON(out)
		}
		value := r.Value
		if a.StdoutTTY && !bytes.HasSuffix(value, []byte("\n")) {
			value = append(bytes.Clone(value), '\n')
		}
		if a.StdoutTTY && r.Form != node.Plain {
			value = cli.EscapeJSON(value) // the escapes of printValue are not all valid JSON
		}
		return a.printValue(value)
	})
	return again, err
}

// printValue is like streamValue, for a value in memory.
func (a *app) printValue(value []byte) error {
	return a.streamValue(func(w io.Writer) error {
		_, err := w.Write(value)
		return err
	})
}

// streamValue lets write print a stored value. Any client can have chosen the value, so a terminal gets it escaped.
func (a *app) streamValue(write func(io.Writer) error) error {
	if !a.StdoutTTY {
		return write(a.Stdout)
	}
	escaper := &cli.TextEscaper{Terminal: a.Stdout}
	if err := write(escaper); err != nil {
		return err
	}
	return escaper.Flush()
}

// notPlain refuses to print a collection where that would be taken for text, or that another program has made.
func notPlain(key []byte, form node.Form) error {
	return &cli.Failure{
		Exit: cli.ExitPrecondition, Code: "WRONG_FORM", Message: fmt.Sprintf("get %s: the key holds a %v, not a string", format.QuoteKey(key), form),
		Hint: `Use "-o json" to print it.`,
	}
}

// isLarge reports whether a value is a collection whose elements are in other records.
func isLarge(form node.Form, value []byte) bool {
	return form != node.Plain && len(value) > 0 && value[0] == 2
}
