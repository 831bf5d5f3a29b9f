package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
)

// This file is the writes that depend on what is stored: the conditions of put and del, and cas, incr, decr, append and
// prepend.

// conditionFlags are what must hold of a key, or a write changes nothing.
type conditionFlags struct {
	create, replace bool
	version         string
}

// add adds --if-version, and for a put the others.
func (f *conditionFlags) add(cmd *cobra.Command, put bool) {
	if put {
		cmd.Flags().BoolVar(&f.create, "create", false, "write only if the key does not exist")
		cmd.Flags().BoolVar(&f.replace, "replace", false, "write only if the key exists")
	}
	cmd.Flags().StringVar(&f.version, "if-version", "", "proceed only if the key has this `version`, as printed by \"chord put\" or \"chord get -o json\"")
}

// apply sets the condition of an operation.
func (f *conditionFlags) apply(op *node.Op) error {
	given := 0
	for _, set := range []bool{f.create, f.replace, f.version != ""} {
		if set {
			given++
		}
	}
	switch {
	case given > 1:
		return cli.Usagef("use only one of --create, --replace and --if-version")
	case f.create:
		op.If = node.IfAbsent
	case f.replace:
		op.If = node.IfPresent
	case f.version != "":
		v, err := node.ParseVersion(f.version)
		if err != nil {
			return cli.Usagef("--if-version: %v", err)
		}
		op.If, op.Version = node.IfVersion, v
	}
	return nil
}

// write executes a write and prints what became of it with show, or as JSON.
func (a *app) write(ctx context.Context, op node.Op, show func(r node.Result)) error {
	return a.withClient(ctx, func(ctx context.Context, c client) error {
		if err := checkPair(ctx, c, format.Pair{Key: op.Key, Value: op.Value}); err != nil {
			f := explain(fmt.Errorf("%v %s: %w", op.Kind, format.QuoteKey(op.Key), err))
			if op.Kind == node.OpPut && a.globals.db == 0 && checkPair(ctx, c, format.Pair{Key: op.Key}) == nil {
				f.Hint = "To store a larger value in blocks, use: chord put --chunked KEY FILE"
			}
			return f
		}
		op.Level, op.Request = a.globals.level, newRequestID()
		r, err := c.Do(ctx, op)
		if err != nil {
			return withUnknownOutcomeHint(op, err)
		}
		a.noteReplaced(r)
		if a.JSON() {
			out := a.opResult(op.Key, r)
			if op.Kind == node.OpIncrement {
				out.Number = &r.Number
			}
			return a.PrintJSON(out)
		}
		show(r)
		return nil
	})
}

// withUnknownOutcomeHint warns against rerunning a write that is not idempotent and may have been applied.
func withUnknownOutcomeHint(op node.Op, err error) error {
	if op.Kind <= node.OpDelete || !errors.Is(err, node.ErrUnknown) {
		return err
	}
	return explain(err).WithHint("The write may still take effect, even if a read does not show it yet. Running the command again could apply the %v twice.", op.Kind)
}

// showWritten is how a write is shown whose result is no more than that.
func (a *app) showWritten(r node.Result) {
	a.Printf("ok: version %s%s, %s\n", r.Version, untilText(r), ackedText(r.Acks))
}

func newCas(a *app) *cobra.Command {
	var key keyFlags
	var ttl ttlFlag
	var literal bool
	cmd := &cobra.Command{
		Use:   "cas KEY OLD NEW",
		Short: "Replace a value if it still equals OLD",
		Long: `Compare and set: if a key's current value equals OLD, replace the value with NEW. If the value
differs or the key does not exist, nothing changes and the exit code is 4.

As with "chord put", OLD and NEW can each be a literal value, "-" for standard input, or @FILE. To
compare versions instead of values, use "chord put --if-version".`,
		Example: `  chord cas leader node-3 node-7
  chord cas settings @old.json @new.json`,
		Args: key.count(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			k, rest, err := a.takeKey(&key, args)
			if err != nil {
				return err
			}
			if rest[0] == "-" && rest[1] == "-" && !literal {
				return cli.Usagef("OLD and NEW cannot both be standard input")
			}
			var values [2][]byte
			for i := range values {
				if values[i], err = a.readValue(rest[i], literal); err != nil {
					return fmt.Errorf("cas %s: %w", format.QuoteKey(k), err)
				}
			}
			op := node.Op{Kind: node.OpPut, Key: k, Value: values[1], If: node.IfVersion}
			if err := ttl.apply(&op); err != nil {
				return err
			}
			return a.cas(cmd.Context(), op, values[0])
		},
	}
	key.add(cmd)
	ttl.add(cmd, keepsExpiry)
	addLiteralFlag(cmd, &literal)
	return cmd
}

// cas replaces a value by version, so that a write between its read and its write is noticed.
func (a *app) cas(ctx context.Context, op node.Op, old []byte) error {
	key := op.Key
	return a.withClient(ctx, func(ctx context.Context, c client) error {
		if err := checkPair(ctx, c, format.Pair{Key: key, Value: op.Value}); err != nil {
			return fmt.Errorf("cas %s: %w", format.QuoteKey(key), err)
		}
		for {
			now, err := c.Do(ctx, node.Op{Kind: node.OpGet, Key: key, Level: a.globals.level})
			if err != nil {
				return err
			}
			if !now.Found || now.Manifest || !bytes.Equal(now.Value, old) {
				return otherValue(key, now)
			}
			op.Level, op.Request, op.Version = a.globals.level, newRequestID(), now.Version
			r, err := c.Do(ctx, op)
			switch {
			case errors.Is(err, node.ErrCondition) && !errors.Is(err, node.ErrUnknown) && ctx.Err() == nil:
				continue // somebody wrote it meanwhile, maybe OLD again
			case err != nil:
				return err
			case a.JSON():
				return a.PrintJSON(a.opResult(key, r))
			}
			a.showWritten(r)
			return nil
		}
	})
}

// otherValue is the failure of a cas whose key does not have the value OLD.
func otherValue(key []byte, now node.Result) error {
	f := &cli.Failure{Exit: cli.ExitPrecondition, Code: "CONDITION", Err: node.ErrCondition}
	f.Message = fmt.Sprintf("cas %s: condition not met: the key does not exist", format.QuoteKey(key))
	f.Hint = `Create it with "chord put --create".`
	if now.Found {
		f.Message = fmt.Sprintf("cas %s: condition not met: the key has a different value, version %v", format.QuoteKey(key), now.Version)
		f.Hint = `Read the current value with "chord get" before you retry.`
	}
	return f
}

func newIncr(a *app) *cobra.Command {
	return newCounter(a, "incr", "Increment a counter", "Add N (default 1) to", +1, `  chord incr visits
  chord incr balance 250
  chord incr ticket --initial 1000
  chord incr balance -- -250`)
}

func newDecr(a *app) *cobra.Command {
	return newCounter(a, "decr", "Decrement a counter", "Subtract N (default 1) from", -1, `  chord decr stock
  chord decr stock 12`)
}

func newCounter(a *app, name, short, does string, sign int64, example string) *cobra.Command {
	var key keyFlags
	var ttl ttlFlag
	var initial int64
	cmd := &cobra.Command{
		Use:   name + " KEY [N]",
		Short: short,
		Long: does + ` the integer stored at KEY and print the result.

The value must be a decimal 64-bit integer. If the value is not such an integer, or if the result
would overflow, nothing changes and the exit code is 4. A key that does not exist starts at
--initial.

If a response is lost, chord retries the request. The change is still applied only once.`,
		Example: example,
		RunE: func(cmd *cobra.Command, args []string) error {
			k, rest, err := a.takeKey(&key, args)
			if err != nil {
				return err
			}
			n := int64(1)
			if len(rest) > 0 {
				if n, err = strconv.ParseInt(rest[0], 10, 64); err != nil || sign*n == n && n < 0 && sign < 0 {
					return cli.Usagef("%s %s: %q is not a 64-bit integer", name, format.QuoteKey(k), rest[0])
				}
			}
			op := node.Op{Kind: node.OpIncrement, Key: k, Add: sign * n, Initial: initial}
			if err := ttl.apply(&op); err != nil {
				return err
			}
			return a.write(cmd.Context(), op, func(r node.Result) { fmt.Fprintln(a.Stdout, r.Number) })
		},
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if key.count(0)(cmd, args) == nil {
			return nil
		}
		return key.count(1)(cmd, args)
	}
	key.add(cmd)
	ttl.add(cmd, keepsExpiry)
	cmd.Flags().Int64Var(&initial, "initial", 0, "starting value if the key does not exist")
	return cmd
}

func newAppend(a *app) *cobra.Command {
	return newExtend(a, node.OpAppend, "Append to a value", `  chord append log 'started; '
  date | chord append log -`)
}

func newPrepend(a *app) *cobra.Command {
	return newExtend(a, node.OpPrepend, "Prepend to a value", `  chord prepend queue 'urgent '`)
}

func newExtend(a *app, kind node.Kind, short, example string) *cobra.Command {
	var key keyFlags
	var ttl ttlFlag
	var literal bool
	cmd := &cobra.Command{
		Use:   kind.String() + " KEY VALUE|-|@FILE",
		Short: short,
		Long: short + `. A key that does not exist is treated as empty. The result must fit the value size limit. As with
"chord put", VALUE can be a literal value, "-" for standard input, or @FILE.

If a response is lost, chord retries the request. The change is still applied only once.`,
		Example: example,
		Args:    key.count(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			k, rest, err := a.takeKey(&key, args)
			if err != nil {
				return err
			}
			v, err := a.readValue(rest[0], literal)
			if err != nil {
				return fmt.Errorf("%v %s: %w", kind, format.QuoteKey(k), err)
			}
			op := node.Op{Kind: kind, Key: k, Value: v}
			if err := ttl.apply(&op); err != nil {
				return err
			}
			return a.write(cmd.Context(), op, func(r node.Result) {
				a.Printf("ok: %s, version %s, %s\n", cli.Plural(r.Number, "byte"), r.Version, ackedText(r.Acks))
			})
		},
	}
	key.add(cmd)
	ttl.add(cmd, keepsExpiry)
	addLiteralFlag(cmd, &literal)
	return cmd
}

// ackedText says how many replicas had stored a write when the owner responded.
func ackedText(acks int) string {
	return "acknowledged by " + pluralReplicas(int64(acks))
}

func pluralReplicas(n int64) string { return cli.Plural(n, "replica") }
