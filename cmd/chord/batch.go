package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/chunk"
)

// This file is mget, mput and mdel: operations on many keys, each with an outcome of its own.

const batchLong = `
The batch is not atomic: each key succeeds or fails on its own. Keys that time out are retried while
others succeed, and failures are reported. If all failed keys have the same kind of error, the
command exits with that error's code. If the errors differ, it exits with code 1.`

func newMGet(a *app) *cobra.Command {
	var in batchInput
	cmd := &cobra.Command{
		Use:   "mget KEY...|-",
		Short: "Print the values of many keys",
		Long: `Print keys and their values in the order given, as KEY<TAB>VALUE lines. Special characters are
escaped as in "chord export --format tsv".

If the only argument is "-", keys are read from standard input, one per line, and each line is taken
literally. To read the keys from the output of "chord export" instead, add --format json or
--format tsv.
` + batchLong + `
If a key does not exist, the exit code is 3, unless another error occurred. The default output omits
missing keys.

With -o json, every key gets one JSON object, even a missing key. The fields are "key", "found",
"value", "version" and "acks" (the number of replicas that responded). If the key has a TTL, the
object also has an "expires" field. If the read failed, the fields are "key" and "error". A key or
value that is not valid UTF-8 appears as key_base64 or value_base64.`,
		Example: `  chord mget hello photo
  chord mget -o json hello photo
  chord keys -0 jobs/ | chord mget -0 -`,
		Args: batchArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runBatch(cmd.Context(), node.Op{Kind: node.OpGet}, args, in)
		},
	}
	in.addKeyFlags(cmd)
	return cmd
}

func newMDel(a *app) *cobra.Command {
	var in batchInput
	cmd := &cobra.Command{
		Use:   "mdel KEY...|-",
		Short: "Delete many keys",
		Long: `Delete several keys. If the only argument is "-", keys are read from standard input, one per line,
and each line is taken literally. To read the keys from the output of "chord export" instead, add
--format json or --format tsv.
` + batchLong + `
If a key did not exist, the exit code is 3, unless you give --missing-ok or another error occurred.

With -o json, the output has one JSON object per key, with the fields "key", "version", "acks" (the
number of replicas that acknowledged the delete) and "existed" (whether the key had a value before).
If the delete failed, the fields are "key" and "error".`,
		Example: `  chord mdel hello photo
  chord export | grep '"key":"tmp-' | chord mdel - --format json`,
		Args: batchArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runBatch(cmd.Context(), node.Op{Kind: node.OpDelete}, args, in)
		},
	}
	in.addKeyFlags(cmd)
	addMissingOKFlag(cmd, &in.missingOK)
	return cmd
}

func newMPut(a *app) *cobra.Command {
	var in batchInput
	var ttl ttlFlag
	cmd := &cobra.Command{
		Use:   "mput KEY=VALUE...|-",
		Short: "Store values under many keys",
		Long: `Store several values. Each argument has the form KEY=VALUE. Everything after the first "=" is the
value, taken literally. If the only argument is "-", pairs are read from standard input in a format
that "chord import" accepts. For files, prefer "chord import", which validates the file first,
retries for longer, and can resume after an interruption.
` + batchLong + `
The command is safe to retry. If a key appears more than once, the last value wins.

With -o json, the output has one JSON object per pair, with the fields "key", "version", "acks" (the
number of replicas that acknowledged the write) and "existed" (whether the key had a value before).
If the write failed, the fields are "key" and "error".`,
		Example: `  chord mput hello=world answer=42
  printf 'hello\tworld\n' | chord mput -
  chord mget -o json hello answer | chord mput - --server other:7400`,
		Args: batchArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			op := node.Op{Kind: node.OpPut}
			if err := ttl.apply(&op); err != nil {
				return err
			}
			return a.runBatch(cmd.Context(), op, args, in)
		},
	}
	cmd.Flags().StringVar(&in.format, "format", string(format.Auto), `format of standard input, as for "chord import"`)
	ttl.add(cmd, " (default: the TTL given in the input, or forever if there is none)")
	cli.CompleteWith(cmd, "format", slices.DeleteFunc(slices.Clone(importFormats), func(name string) bool {
		return isKeys(name) || name == string(format.RDB)
	})...)
	return cmd
}

func isKeys(formatName string) bool { return formatName == string(format.Keys) }

// batchInput describes a batch's standard input.
type batchInput struct {
	format string
	null   bool // keys end with a NUL instead of a newline

	missingOK bool // a delete succeeds for a key that does not exist
}

func (in *batchInput) addKeyFlags(cmd *cobra.Command) {
	addNullFlag(cmd, &in.null)
	cmd.Flags().StringVar(&in.format, "format", string(format.Keys), "format of standard input: keys, json or tsv")
	cli.CompleteWith(cmd, "format", "keys", "json", "tsv")
}

var batchArgs = cli.Args(func(cmd *cobra.Command, args []string) error {
	for _, arg := range args {
		if arg == "-" && len(args) > 1 {
			return errors.New(`the argument "-" (read from standard input) cannot be combined with other arguments`)
		}
	}
	return cobra.MinimumNArgs(1)(cmd, args)
})

// Bounds of what is sent together, and held in memory.
const (
	maxBatchKeys  = 2048
	maxBatchGets  = 256     // each brings a value, of a size that is not known before
	maxBatchBytes = 8 << 20 // of keys and values that are sent
)

// runBatch applies an operation to many keys, a bounded number at a time, because standard input may not fit in memory.
func (a *app) runBatch(ctx context.Context, op node.Op, args []string, in batchInput) error {
	if err := checkBatchFormat(op.Kind, in.format); err != nil {
		return err
	}
	fromStdin := slices.Equal(args, []string{"-"})
	switch {
	case in.null && !fromStdin:
		return cli.Usagef(`-0 reads standard input, so the only argument must be "-"`)
	case in.null && !isKeys(in.format):
		return cli.Usagef("-0 and --format cannot be used together")
	}
	var pairs []format.Pair // of the command line, all of which is checked before anything is sent
	if !fromStdin {
		for _, arg := range args {
			p, err := format.Pair{Key: []byte(arg)}, error(nil)
			if op.Kind == node.OpPut {
				p, err = parseAssignment(arg)
			}
			if err != nil {
				return err
			}
			if len(p.Key) > 0 { // a prefix would hide that the key is invalid
				p.Key = a.storedKey(p.Key)
			}
			pairs = append(pairs, p)
		}
	}
	c, hello, err := a.openWithLimits(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	op.Level = a.globals.level
	m := &batch{a: a, c: c, op: op, name: a.command, missingOK: in.missingOK, mayBeEscaped: !in.null && isKeys(in.format), leftOut: make(map[string]int64)}
	if in.null {
		err = m.addNullKeys(ctx, limitsOf(hello))
	} else if fromStdin {
		err = m.addInput(ctx, format.Name(in.format), limitsOf(hello))
		if f := cli.AsFailure(err); f != nil && f.Exit == cli.ExitUsage && isKeys(in.format) { // such a list looks like one long line
			err = f.WithHint("%s", strings.TrimSpace(f.Hint+" "+nullHint))
		}
	}
	for _, p := range pairs {
		err = errors.Join(err, m.add(ctx, p))
	}
	if err := errors.Join(m.flush(ctx), err); err != nil {
		return err
	}
	return m.outcome()
}

func checkBatchFormat(kind node.Kind, formatName string) error {
	switch {
	case kind == node.OpPut && isKeys(formatName):
		return cli.Usagef("--format keys cannot be used with mput, because mput needs a value for each key").WithHint(`To store keys with empty values, use "chord import --format keys".`)
	case kind == node.OpPut:
		return checkImportFormat(formatName)
	case isKeys(formatName), formatName == string(format.JSON), formatName == string(format.TSV):
		return nil
	}
	return cli.Usagef(`--format must be "keys", "json" or "tsv", but is %q`, formatName)
}

// parseAssignment reads KEY=VALUE.
func parseAssignment(arg string) (format.Pair, error) {
	key, value, ok := strings.Cut(arg, "=")
	if !ok {
		return format.Pair{}, cli.Usagef("each argument must have the form KEY=VALUE, but %q does not", arg).WithHint(`If a key contains an equals sign, run "chord mput -" and pass the pair on standard input.`)
	}
	return format.Pair{Key: []byte(key), Value: []byte(value)}, nil
}

// batch applies one operation to many keys.
type batch struct {
	a  *app
	c  client
	op node.Op // without its key and value

	name         string // of the command
	mayBeEscaped bool   // the keys may be lines of "chord keys"
	absentHint   string
	missingOK    bool

	ops      []node.Op // of the page
	bytes    int       // that it has
	keys     int64     // all so far
	failed   int64
	absent   int64            // keys that had no value
	expiring int64            // keys of which the output does not say when they expire
	left     int64            // large values that were replaced or deleted, of which some blocks may be left
	leftOut  map[string]int64 // what of the input the ring has no place for
	worst    *cli.Failure     // of the failed ones; of several kinds, its Exit is cli.ExitOther
}

// addInput reads standard input.
func (m *batch) addInput(ctx context.Context, formatName format.Name, l limits) error {
	in, err := m.a.openInput("-")
	if err != nil {
		return err
	}
	in.relocation, in.admit = relocation{Into: m.a.globals.db}, admission(ctx, m.c)
	o := l.readOptions(func(text string) { m.a.Note("%s", text) })
	o.KeysOnly = m.op.Kind != node.OpPut
	entries, err := in.open(formatName, o)
	if err != nil {
		return err
	}
	return entries.Each(func(e format.Entry) error {
		if e.Err != nil {
			return cli.Usagef("%s: %s: %v", in.name, e.Position(), e.Err).WithHint("All earlier entries were sent.")
		}
		for _, what := range e.LeftOut {
			m.leftOut[what]++
		}
		if e.Skip {
			return nil
		}
		return m.add(ctx, e.Pair)
	})
}

// add takes one more key, and carries out what is waiting when it is enough.
func (m *batch) add(ctx context.Context, p format.Pair) error {
	op := m.op
	op.Key, op.Value = p.Key, p.Value
	if op.TTL == 0 {
		op.Expires = p.Expires
	}
	if op.Kind == node.OpPut {
		op.Flags, op.Form = p.Flags, p.Form
	}
	if p.Manifest {
		op.Kind = node.OpManifest
	}
	m.ops = append(m.ops, op)
	most := maxBatchKeys
	if op.Kind == node.OpGet {
		most = maxBatchGets
	}
	if m.bytes += len(p.Key) + len(p.Value); m.bytes < maxBatchBytes && len(m.ops) < most {
		return nil
	}
	return m.flush(ctx)
}

// flush carries out what is waiting and shows what became of it.
func (m *batch) flush(ctx context.Context) error {
	answers := m.doPage(ctx)
	if err := ctx.Err(); err != nil {
		return err
	}
	for i, answer := range answers {
		r, err := answer.Result, answer.Err
		if err == nil {
			r, err = m.whole(ctx, m.ops[i].Key, r) // one at a time: many may not fit into memory
		}
		if err := m.show(m.ops[i].Key, r, err); err != nil {
			return err
		}
	}
	m.ops, m.bytes = m.ops[:0], 0
	return nil
}

// whole adds the elements of a large collection to a result, if the output can show them.
func (m *batch) whole(ctx context.Context, key []byte, r node.Result) (node.Result, error) {
	if !m.a.JSON() {
		return r, nil
	}
	return chunk.Whole(ctx, m.c, key, r)
}

// batchJSON is a line of the output with -o json.
type batchJSON struct {
	format.JSONPair
	Found   *bool       `json:"found,omitempty"` // of a get
	Version string      `json:"version,omitempty"`
	Acks    int         `json:"acks,omitempty"`
	Existed *bool       `json:"existed,omitempty"` // of a write: whether the key had a value before
	Error   *batchError `json:"error,omitempty"`
}

type batchError struct {
	Code      string `json:"code"`
	Message   string `json:"message"`
	Retryable bool   `json:"retryable"`
}

// show counts the outcome of one operation, and prints it.
func (m *batch) show(key []byte, r node.Result, err error) error {
	m.keys++
	var failure *cli.Failure
	switch {
	case err != nil || m.op.Kind != node.OpGet:
	case r.Manifest:
		err = &cli.Failure{
			Exit: cli.ExitPrecondition, Code: "CHUNKED", Message: fmt.Sprintf("get %s: the value is stored in blocks (chunked), so %s cannot print it", format.QuoteKey(key), m.name), Hint: `Read it with "chord get".`,
		}
	case r.Form != node.Plain && !m.a.JSON():
		err = notPlain(key, r.Form)
	}
	if err != nil {
		failure = explain(err)
		m.a.advisePeers(failure)
		m.fail(failure)
	} else if !r.Found && m.op.Kind != node.OpPut && !m.missingOK {
		m.absent++
	}
	if m.mayBeEscaped && m.absentHint == "" && !r.Found && (err == nil || bytes.HasSuffix(key, []byte{0})) {
		m.absentHint = lineHint(key)
	}
	if err == nil && r.Replaced != nil {
		m.left++
	}
	if !m.a.JSON() {
		switch {
		case failure != nil:
			if m.failed <= maxReports {
				fmt.Fprintln(m.a.ErrPage(), failure.Message)
			}
		case m.op.Kind == node.OpGet && r.Found:
			if r.Expires != 0 {
				m.expiring++
			}
			_, err := m.a.Stdout.Write(format.TSV.AppendLine(nil, format.Pair{Key: m.a.shownKey(key), Value: r.Value}))
			return err
		}
		return nil
	}
	var out batchJSON
	out.Key, out.KeyBase64 = format.TextOrBase64(m.a.shownKey(key))
	switch {
	case failure != nil:
		out.Error = &batchError{failure.Code, failure.Message, failure.Retryable}
		return m.a.PrintJSON(out)
	case m.op.Kind != node.OpGet:
		out.Existed = &r.Found
	default:
		out.Found = &r.Found
		if r.Found {
			out.SetValue(r.Value, r.Flags, r.Form)
		}
	}
	if r.Found || m.op.Kind == node.OpPut {
		out.Expires = format.ExpiryText(r.Expires)
	}
	out.Acks = r.Acks
	if !r.Version.IsZero() {
		out.Version = r.Version.String()
	}
	return m.a.PrintJSON(out)
}

func (m *batch) fail(f *cli.Failure) {
	m.failed++
	if m.worst == nil {
		m.worst = f
	} else if m.worst.Exit != f.Exit {
		m.worst = &cli.Failure{Exit: cli.ExitOther, Code: "INCOMPLETE", Retryable: m.worst.Retryable && f.Retryable}
	}
}

// outcome is the end of the command.
func (m *batch) outcome() error {
	m.a.noteUnfreed(m.left)
	if m.expiring > 0 && !m.a.StdoutTTY { // what goes elsewhere may be meant to be put again
		m.a.Note("The output omits the TTL of %s. Use -o json to keep TTLs.", cli.Plural(m.expiring, "key"))
	}
	m.a.noteLeftOut(m.leftOut)
	if m.absentHint != "" {
		m.a.Note("%s", m.absentHint)
	}
	switch {
	case m.failed > 0:
		f := *m.worst
		f.Message = fmt.Sprintf("%s: %s of %s failed", m.name, cli.GroupDigits(m.failed), cli.Plural(m.keys, "key"))
		f.Err = nil // what is said of the addresses of one operation does not hold for all
		return &f
	case m.absent > 0 && !m.a.JSON():
		return &cli.Failure{
			Exit: cli.ExitNotFound, Code: "NOT_FOUND", Err: errNotFound,
			Message: fmt.Sprintf("%s: %s of %s not found", m.name, cli.GroupDigits(m.absent), cli.Plural(m.keys, "key")),
		}
	case m.absent > 0:
		return errSilent{cli.ExitNotFound} // each has been said to be
	case m.op.Kind != node.OpGet && !m.a.JSON():
		m.a.Printf("ok: %s\n", cli.Plural(m.keys, "key"))
	}
	return nil
}
