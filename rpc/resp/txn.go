package resp

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
)

// transact reads keys that share a hash tag, lets do modify the values, and writes all of them atomically if no key has
// changed meanwhile. Otherwise it calls do again.
func (d *Door) transact(ctx context.Context, keys [][]byte, do func(values []*redis.Value) error) (r node.Result, err error) {
	err = quota.Do(ctx, func(ctx context.Context) (err error) {
		r, err = d.tryTransact(ctx, keys, do)
		return err
	})
	return r, err
}

// tryTransact is transact, except that it does not wait for memory.
func (d *Door) tryTransact(ctx context.Context, keys [][]byte, do func(values []*redis.Value) error) (node.Result, error) {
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
		quota.From(ctx).Release()
		now, budget := time.Now().UnixMilli(), new(readBudget)
		for i := range old {
			values[i] = redis.NewValue(budget.backing(ctx, d, keys[i]), &old[i], now)
		}
		if err := do(values); err != nil {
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
	if err == nil {
		for _, v := range values {
			d.commit(ctx, v)
		}
	} else if !errors.Is(err, node.ErrUnknown) {
		giveUp()
	}
	return r, err
}

// maxTxnKeys limits how many keys a transaction may reach through scripts that use undeclared keys.
const maxTxnKeys = 10_000

// missingKeys is the error of a script that used keys which had not been read for it. The caller reads them and runs it
// again.
type missingKeys [][]byte

func (missingKeys) Error() string { return "the script uses too many keys" }

// errNoTxn is the reply to a change of several keys that have the same hash tag, in a ring that cannot make it atomic.
const errNoTxn redis.Error = "CROSSSLOT this ring cannot change several keys atomically, because it uses SHA-256 key placement or has servers that are not upgraded yet"

// txn is steps of a pipeline that are applied atomically. Its keys share a hash tag, or it has only one key.
type txn struct {
	keys     [][]byte // without duplicates
	has      map[string]bool
	steps    []*step
	watch    []*watched
	multiKey bool // one of the steps is a multi-key command or a script
}

func (t *txn) addKey(key []byte) {
	if !t.has[string(key)] {
		t.has[string(key)], t.keys = true, append(t.keys, key)
	}
}

// planTxns returns the transactions of an atomic pipeline, and marks their steps. If all keys have the same hash tag,
// the pipeline is one transaction. Otherwise each tag with a multi-key command gets one, and the other keys are updated
// separately. EXEC has checked that a pipeline with watched keys has only one tag.
func (p *pipeline) planTxns(ctx context.Context, d *Door) []*txn {
	type scope struct {
		name   string
		tagged bool // a key without a tag is alone, even if its name is another key's tag
	}
	var all []*txn
	byScope := make(map[scope]*txn)
	add := func(key []byte) *txn {
		tag := ring.Tag(key)
		at := scope{string(tag), len(tag) < len(key)}
		if byScope[at] == nil {
			byScope[at] = &txn{has: make(map[string]bool)}
			all = append(all, byScope[at])
		}
		byScope[at].addKey(key)
		return byScope[at]
	}
	for i := range p.steps {
		st, t := &p.steps[i], add(p.ops[i].Key)
		t.steps, t.multiKey = append(t.steps, st), t.multiKey || st.txn != nil
		for _, key := range st.others {
			t.addKey(key)
		}
	}
	for _, w := range p.watch {
		add(w.key).watch = p.watch
	}
	var txns []*txn
	for _, t := range all {
		if !t.multiKey && (len(all) > 1 || len(t.keys) == 1) {
			continue
		}
		// With watched keys there is no fallback: separate updates would write some keys although another has changed.
		if len(t.keys) > 1 && t.watch == nil && !d.keys.SupportsTxn(ctx, t.keys[0]) {
			continue
		}
		for _, st := range t.steps {
			st.inTxn = true
		}
		txns = append(txns, t)
	}
	return txns
}

// run applies the steps and records the outcome in their groups. If the ring turns out not to support transactions and
// the steps can do without one, it leaves the groups to be run separately.
func (t *txn) run(ctx context.Context, d *Door, groups map[string]*keySteps, replyBytes *atomic.Int64) {
	var size int64
	do := func(values []*redis.Value) (err error) {
		if size, err = t.apply(ctx, values, maxReplyBytes-replyBytes.Load()); err != nil {
			t.freeReplies()
		}
		return err
	}
	r, err := d.transact(ctx, t.keys, do)
	for more := missingKeys(nil); errors.As(err, &more) && len(t.keys) < maxTxnKeys; r, err = d.transact(ctx, t.keys, do) {
		t.keys = append(t.keys, more...)
	}
	if errors.Is(err, node.ErrApart) && t.watch == nil && !t.multiKey {
		t.freeReplies()
		return
	}
	replyBytes.Add(size)
	for _, key := range t.keys {
		if g := groups[string(key)]; g != nil {
			g.result, g.err, g.done = r, err, true
		}
	}
}

// freeReplies drops the replies of an attempt that has failed.
func (t *txn) freeReplies() {
	for _, st := range t.steps {
		st.group.reply.Free()
	}
}

// apply runs the steps on the values of t.keys, and returns the size of their replies, which may be at most limit.
func (t *txn) apply(ctx context.Context, values []*redis.Value, limit int64) (size int64, err error) {
	of := make(map[string]*redis.Value, len(values))
	for _, v := range values {
		of[string(v.Key())] = v
	}
	for _, w := range t.watch {
		if !w.same(of[string(w.key)].Stored()) {
			return 0, errChanged
		}
	}
	for _, st := range t.steps {
		st.group.reply.Out = st.group.reply.Out[:0]
	}
	for _, st := range t.steps {
		if ctx.Err() != nil {
			return 0, errSlow
		}
		v, w := of[string(st.group.key)], &st.group.reply
		from := len(w.Out)
		if st.txn == nil {
			st.do(v, w)
		} else {
			its := []*redis.Value{v}
			for _, key := range st.others {
				its = append(its, of[string(key)])
			}
			if st.cmd.plan != nil { // a script may use the other keys too
				its = append(its, slices.DeleteFunc(slices.Clone(values), func(v *redis.Value) bool { return slices.Contains(its, v) })...)
			}
			st.txn(its, w)
		}
		if err := w.Err(); err != nil {
			return 0, err
		}
		st.end = len(w.Out)
		if size += int64(st.end - from); size > limit {
			return 0, door.ErrTooMuch
		}
	}
	modified := slices.ContainsFunc(values, (*redis.Value).Modified)
	for _, st := range t.steps {
		st.group.modified = modified
	}
	return size, nil
}

// asSingleKey turns a multi-key step into a change of its first key, for a ring that does not support transactions. The
// step fails if it needs another key.
func (st *step) asSingleKey(key []byte) redis.Change {
	return func(v *redis.Value, w *redis.Reply) {
		its := []*redis.Value{v}
		for _, other := range st.others {
			if !bytes.Equal(other, key) {
				w.Fail(errNoTxn)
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
	case cmd.serve != nil && s.pipeline.watch == nil && !s.canTransact(ctx, keys): // a fallback would ignore WATCH
		return false
	default:
		s.pipeline.addTxnChange(ctx, s, cmd, keys, do, nil)
	}
	return true
}
