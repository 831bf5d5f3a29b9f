package resp

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// transact reads keys that share a hash tag, lets do modify the values, and writes all of them atomically if no key has
// changed meanwhile. Otherwise it calls do again.
func (d *Door) transact(ctx context.Context, keys [][]byte, do func(values []*redis.Value, old []node.Result) error) (node.Result, error) {
	values := make([]*redis.Value, len(keys))
	giveUp := func() {
		for _, v := range values {
			if v != nil {
				d.discard(ctx, v)
			}
		}
	}
	change := func(old []node.Result) ([]*node.Op, error) {
		giveUp() // in case an earlier attempt wrote pages
		now, budget := time.Now().UnixMilli(), new(readBudget)
		for i := range old {
			values[i] = redis.NewValue(budget.backing(ctx, d, keys[i]), &old[i], now)
		}
		if err := do(values, old); err != nil {
			return nil, err
		}
		ops := make([]*node.Op, len(values))
		for i, v := range values {
			var err error
			if ops[i], err = v.Write(); err != nil {
				return nil, err
			}
		}
		return ops, nil
	}
	var r node.Result
	var err error
	if len(keys) > 1 {
		r, err = d.keys.UpdateTxn(ctx, keys, change)
	} else {
		r, err = d.keys.Update(ctx, keys[0], func(old *node.Result) (*node.Op, error) {
			ops, err := change([]node.Result{*old})
			if err != nil {
				return nil, err
			}
			return ops[0], nil
		})
	}
	if err != nil && !errors.Is(err, node.ErrUnknown) {
		giveUp()
	}
	return r, err
}

// txnKeys returns the keys of a pipeline that is to change as one, nil if it cannot: they have several tags.
func (p *pipeline) txnKeys() (keys [][]byte) {
	seen, multiKey := make(map[string]bool), false
	add := func(key []byte) {
		if !seen[string(key)] {
			seen[string(key)], keys = true, append(keys, key)
		}
	}
	for i := range p.steps {
		multiKey = multiKey || p.steps[i].txn != nil
		add(p.ops[i].Key)
		for _, key := range p.steps[i].others {
			add(key)
		}
	}
	for _, w := range p.watch {
		add(w.key)
	}
	if len(keys) < 2 && !multiKey || !redis.OneTag(keys) {
		return nil
	}
	return keys
}

// maxTxnKeys limits how many keys a transaction may reach through scripts that use undeclared keys.
const maxTxnKeys = 10_000

// missingKeys is the error of a script that used keys which had not been read for it. The caller reads them and runs it
// again.
type missingKeys [][]byte

func (missingKeys) Error() string { return "the script uses too many keys" }

// runTxn carries out all steps as one change of several keys, in their order. The replies are where those of each
// joint are. It reports false if the ring cannot do that, and each key may change by itself.
func (p *pipeline) runTxn(ctx context.Context, d *Door, keys [][]byte, groups map[string]*keySteps) bool {
	do := func(values []*redis.Value, _ []node.Result) error {
		of := make(map[string]*redis.Value, len(keys))
		for i, key := range keys {
			of[string(key)] = values[i]
		}
		for _, w := range p.watch {
			if !w.same(of[string(w.key)].Stored()) {
				return errChanged
			}
		}
		for _, g := range groups {
			g.reply.Out = g.reply.Out[:0]
		}
		replyBytes := 0
		for i := range p.steps {
			if ctx.Err() != nil {
				return errSlow
			}
			st, v := &p.steps[i], of[string(p.ops[i].Key)]
			w := &st.group.reply
			from := len(w.Out)
			if st.txn == nil {
				st.do(v, w)
			} else {
				its := []*redis.Value{v}
				for _, key := range st.others {
					its = append(its, of[string(key)])
				}
				if st.cmd.plan != nil { // a script, which may use more
					its = append(its, slices.DeleteFunc(slices.Clone(values), func(v *redis.Value) bool { return slices.Contains(its, v) })...)
				}
				st.txn(its, w)
			}
			st.end = len(w.Out)
			if replyBytes += st.end - from; replyBytes > maxReplyBytes {
				return door.ErrTooMuch
			}
		}
		return nil
	}
	r, err := d.transact(ctx, keys, do)
	for more := missingKeys(nil); errors.As(err, &more) && len(keys) < maxTxnKeys; r, err = d.transact(ctx, keys, do) {
		keys = append(keys, more...)
	}
	mayFallBack := len(p.watch) == 0 && !slices.ContainsFunc(p.steps, func(st step) bool { return st.txn != nil })
	if mayFallBack && errors.Is(err, node.ErrApart) {
		return false
	}
	for _, g := range groups {
		g.result, g.err = r, err
	}
	return true
}

// asSingleKey is a command on several keys as a change of one, for an EXEC whose keys have several tags: each key changes by
// itself there.
func (st *step) asSingleKey(key []byte) redis.Change {
	return func(v *redis.Value, w *redis.Reply) {
		its := []*redis.Value{v}
		for _, other := range st.others {
			if !bytes.Equal(other, key) {
				w.Fail(redis.ErrCrossSlot)
				return
			}
			its = append(its, v)
		}
		runWithGivenKeys(st.txn, its, w)
	}
}

// runWithGivenKeys runs a command for which no further keys can be read. A script that uses other keys fails.
func runWithGivenKeys(do redis.Txn, its []*redis.Value, w *redis.Reply) {
	from := len(w.Out)
	do(its, w)
	if errors.As(its[0].Err(), new(missingKeys)) {
		its[0].SetErr(nil)
		w.Out = w.Out[:from]
		w.Fail(redis.ErrCrossSlot)
	}
}

// canTransact reports whether the keys, of which there is at least one, can change atomically.
func (s *session) canTransact(ctx context.Context, keys [][]byte) bool {
	if !slices.ContainsFunc(keys, func(key []byte) bool { return !bytes.Equal(key, keys[0]) }) {
		return true
	}
	return redis.OneTag(keys) && s.door.keys.SupportsTxn(ctx, append([]byte(s.prefix()), keys[0]...))
}

// addTxn adds a multi-key command to the pipeline. It reports false if the keys cannot change atomically and the
// command has a fallback, which the caller must run.
func (s *session) addTxn(ctx context.Context, cmd *command, args [][]byte) bool {
	args = copied(args)
	keys, do, err := cmd.ParseTxn(args)
	switch {
	case err != nil:
		s.pipeline.addError(err)
	case cmd.serve != nil && !s.canTransact(ctx, keys):
		return false
	default:
		s.pipeline.addTxnChange(ctx, s, cmd, keys, do, nil)
	}
	return true
}
