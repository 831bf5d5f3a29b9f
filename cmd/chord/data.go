package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/chunk"
)

// keyFlags are the ways to give a key that cannot stand on a command line: argv ends at a NUL.
type keyFlags struct {
	hex, file string
}

func (k *keyFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&k.hex, "key-hex", "", "the key, encoded in `hex`; replaces the KEY argument")
	cmd.Flags().StringVar(&k.file, "key-file", "", "read the key's exact bytes from `file`; replaces the KEY argument")
}

func (k *keyFlags) given() bool { return k.hex != "" || k.file != "" }

// count is the number of positional arguments of a command that takes a key and n more.
func (k *keyFlags) count(n int) cobra.PositionalArgs {
	return cli.Args(func(cmd *cobra.Command, args []string) error {
		if k.hex != "" && k.file != "" {
			return errors.New("--key-hex and --key-file cannot be used together")
		}
		if k.given() {
			if len(args) == n+1 {
				return errors.New("KEY cannot be used with --key-hex or --key-file")
			}
			return cobra.ExactArgs(n)(cmd, args)
		}
		return cobra.ExactArgs(n+1)(cmd, args)
	})
}

// take returns the key and the arguments behind it.
func (k *keyFlags) take(args []string) ([]byte, []string, error) {
	switch {
	case k.hex != "":
		key, err := hex.DecodeString(k.hex)
		if err != nil {
			return nil, nil, cli.Usagef("--key-hex: %v", err)
		}
		return key, args, nil
	case k.file != "":
		key, err := readFile(k.file, defaultMaxRead)
		if err != nil {
			return nil, nil, fmt.Errorf("--key-file: %w", err)
		}
		return key, args, nil
	}
	return []byte(args[0]), args[1:], nil
}

// defaultMaxRead bounds what is read into memory for one key or value, far above any ring's limit.
const defaultMaxRead = 64 << 20

// readFile reads a file that an argument names; that it is missing is a mistake in the command line.
func readFile(path string, max int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		if errors.Is(err, os.ErrNotExist) {
			return nil, cli.Usagef("%v", err)
		}
		return nil, err
	}
	defer f.Close()
	return readAll(f, path, max)
}

func readAll(r io.Reader, name string, max int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, max+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > max {
		return nil, cli.Usagef("%s is larger than %s bytes, which exceeds any ring's size limit", name, cli.GroupDigits(max))
	}
	return data, nil
}

// isStdout recognizes the names of standard output, where nothing but the data may go.
func isStdout(path string) bool {
	return slices.Contains([]string{"/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"}, path)
}

// readValue reads the VALUE argument: "-" is stdin, @FILE a file, and a leading \@ or \- stands for itself.
func (a *app) readValue(arg string) ([]byte, error) {
	switch {
	case arg == "-":
		return readAll(a.stdin, "standard input", defaultMaxRead)
	case strings.HasPrefix(arg, "@"):
		return readFile(arg[1:], defaultMaxRead)
	case strings.HasPrefix(arg, `\@`), arg == `\-`:
		return []byte(arg[1:]), nil
	}
	return []byte(arg), nil
}

// opJSON is what get and the writes print with -o json.
type opJSON struct {
	format.JSONPair
	Version string `json:"version"`
	Acks    int    `json:"acks"`
	Existed *bool  `json:"existed,omitempty"` // of a write: whether the key had a value before
	Number  *int64 `json:"number,omitempty"`  // incr, decr: the value afterwards
	TTL     *int64 `json:"ttl_ms,omitempty"`  // get, ttl: how long the key is there, if it expires
}

func newPut(a *app) *cobra.Command {
	var key keyFlags
	var ttl ttlFlag
	var condition conditionFlags
	var chunked chunkedFlags
	cmd := &cobra.Command{
		Use:        "put KEY VALUE|-|@FILE",
		Short:      "Store a value under a key",
		SuggestFor: []string{"set", "write", "store"},
		Long: `Store a value under a key. By default, the write is acknowledged once a quorum of replicas has
stored it; --consistency changes how many replicas are required.

Keys and values may contain any bytes. VALUE can be given in these ways:

  chord put k hello       stores "hello"
  chord put k @cat.jpg    stores the contents of the file cat.jpg
  chord put k -           stores what it reads from standard input
  chord put k -- -12      stores "-12", which would otherwise be read as a flag
  chord put k '\@home'    stores "@home"
  chord put k '\-'        stores "-"

With --ttl, the key expires after the given duration. Without --ttl, a write clears the key's
existing TTL, but a write with --if-version keeps the TTL.

With --chunked, VALUE is a file name, or "-" for standard input, and the data may be of almost any
size. The data is stored in 256 KiB blocks, and readers see the new value only after all blocks are
stored. If the upload is interrupted, run the same command again to resume it. Chunked values cannot
have a TTL.

--create, --replace and --if-version make the write conditional. If the condition is not met,
nothing changes, the exit code is 4, and the error shows the current version.`,
		Example: `  chord put hello world
  chord put photo @cat.jpg
  date | chord put now -
  chord put --chunked backup backup.tar
  chord put temperature -- -12
  chord put --key-hex 00ff01 'a key with a NUL byte'
  chord put lock "$HOSTNAME" --create --ttl 30s
  chord put hello again --if-version 1700000000000.0-00000000000000ab`,
		Args: key.count(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			k, rest, err := key.take(args)
			if err != nil {
				return err
			}
			if chunked.on && ttl.text != "" {
				return cli.Usagef("--chunked cannot be used with --ttl, because chunked values do not expire")
			}
			if chunked.on {
				return a.putChunked(cmd.Context(), k, rest[0], condition, chunked)
			}
			v, err := a.readValue(rest[0])
			if err != nil {
				return fmt.Errorf("put %q: %w", k, err)
			}
			op := node.Op{Kind: node.OpPut, Key: k, Value: v}
			if err := condition.apply(&op); err != nil {
				return err
			}
			if err := ttl.apply(&op); err != nil {
				return err
			}
			return a.write(cmd.Context(), op, a.showWritten)
		},
	}
	key.add(cmd)
	ttl.add(cmd, " (default: forever; with --if-version, the key keeps its current TTL)")
	condition.add(cmd, true)
	chunked.add(cmd)
	return cmd
}

func newGet(a *app) *cobra.Command {
	var key keyFlags
	var to string
	var retryFor time.Duration
	cmd := &cobra.Command{
		Use:        "get KEY",
		Short:      "Print the value of a key",
		SuggestFor: []string{"read", "cat", "show", "exists", "has"},
		Long: `Print the exact bytes of a key's value. On a terminal, a final newline is added if the value lacks
one. If the key does not exist, the exit code is 3.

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

With --consistency one, a single replica responds, so the value may be stale.

With -o json, the output is an object with the fields "key", "value", "version" and "acks" (the
number of replicas that responded). If the key has a TTL, the object also has "expires" and
"ttl_ms". The field "flags" holds any flags that a memcached client stored with the value. The field
"form" gives the type of a Redis collection. A key or value that is not valid UTF-8 appears as
key_base64 or value_base64.`,
		Example: `  chord get hello
  chord get photo > cat.jpg
  chord get backup --to backup.tar
  chord get cart | jq .apples
  chord get hello -o json --consistency all`,
		Args: key.count(0),
		RunE: func(cmd *cobra.Command, args []string) error {
			k, _, err := key.take(args)
			if err != nil {
				return err
			}
			return a.get(cmd.Context(), k, to, retryFor)
		},
	}
	key.add(cmd)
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
			return notFound("get", key)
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
			out := opResult(key, r)
			out.SetValue(r.Value, r.Flags, r.Form)
			out.Existed = nil
			return a.PrintJSON(out)
		}
		value := r.Value
		if a.StdoutTTY && !bytes.HasSuffix(value, []byte("\n")) {
			value = append(bytes.Clone(value), '\n')
		}
		_, err = a.Stdout.Write(value)
		return err
	})
	return again, err
}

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
			k, _, err := key.take(args)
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
			return a.PrintJSON(opResult(key, r))
		}
		a.showWritten(r)
		return nil
	})
}

// newRequestID names a write, so that the client may repeat it without harm.
func newRequestID() (id node.RequestID) {
	rand.Read(id[:]) // never fails
	return id
}

func opResult(key []byte, r node.Result) opJSON {
	out := opJSON{Version: r.Version.String(), Acks: r.Acks, Existed: &r.Found}
	out.Key, out.KeyBase64 = format.TextOrBase64(key)
	if out.Expires = format.ExpiryText(r.Expires); r.Left > 0 {
		left := r.Left.Milliseconds()
		if r.Left == node.MaxTTL {
			left = r.Expires - time.Now().UnixMilli()
		}
		out.TTL = &left
	}
	return out
}

func notFound(op string, key []byte) error {
	return &cli.Failure{Exit: cli.ExitNotFound, Code: "NOT_FOUND", Message: fmt.Sprintf("%s %s: not found", op, format.QuoteKey(key)), Err: errNotFound}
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
