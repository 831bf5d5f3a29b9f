package resp

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// pipeline holds the commands on keys that a client sent together. Commands on the same key run in order, and commands
// on different keys run concurrently.
//
// Reads and many writes are single operations, and all of those go to the ring in one batch. Any other command must
// read the value before it can write. If one command on a key needs that, all commands on that key become part of the
// same write (see keySteps).
type pipeline struct {
	calls []call
	steps []step
	ops   []node.Op // one for each step
	args  [][]byte
	size  int // bytes of keys and values
	reads int // how many values will be read

	buffered int // bytes of the replies that are already known

	// atomic is set for EXEC and for multi-key commands. All steps on a key then form one change, and so do the steps
	// on all keys if they share a hash tag. Nothing is applied if a key in watch has changed.
	atomic bool
	watch  []*watched
	exec   *execOutcome // set during EXEC

	hits, misses int64        // of reads
	failed       door.Failure // why the current command failed, for metrics

	v redis.Value // reused for each read
}

// pipelines is a pool of empty pipelines. A session borrows one while it runs commands.
var pipelines = sync.Pool{New: func() any { return new(pipeline) }}

// call is one command in a pipeline.
type call struct {
	cmd   *command
	steps int       // the number of steps that belong to it
	err   error     // if set, the command is rejected with this error
	reply []byte    // if set, the command has already run
	out   *outgoing // what it publishes
}

// step is the part of a command that concerns one key.
type step struct {
	cmd    *command
	args   [][]byte     // from the key on
	do     redis.Change // set unless the step is a single write
	answer redis.Answer // set if the step is a single write
	txn    redis.Txn    // set for a multi-key command
	others [][]byte     // the other keys of txn, with their database prefix
	inTxn  bool         // the step is part of a txn
	group  *keySteps    // set if the step is part of a read-modify-write
	end    int          // where the step's reply ends in group.reply
}

// add appends a command. The bytes of its arguments must not change until flush returns.
func (p *pipeline) add(s *session, cmd *command, args [][]byte) {
	from := len(p.args)
	p.args = append(p.args, args...) // the parser uses args again
	args = p.args[from:]
	c := call{cmd: cmd}
	again := cmd.Repeats(args)
	if whole := cmd.EachKey(args, func(args [][]byte) {
		if again[string(args[0])] > 1 {
			again[string(args[0])]--
		} else if c.err == nil {
			c.err = p.step(s, cmd, args)
			c.steps++
		}
	}); !whole {
		c.err = redis.WrongArity(cmd.Name)
	}
	if c.err != nil {
		p.steps, p.ops = p.steps[:len(p.steps)-c.steps], p.ops[:len(p.ops)-c.steps]
		c.steps = 0
	}
	p.calls = append(p.calls, c)
}

// step appends the step for one key of a command.
func (p *pipeline) step(s *session, cmd *command, args [][]byte) error {
	st := step{cmd: cmd, args: args}
	var op node.Op
	var err error
	if cmd.Flags&redis.ReadOnly != 0 {
		op = node.Op{Kind: node.OpGet, Bare: cmd.Flags&redis.MetadataOnly != 0, Level: s.level}
	} else if cmd.ParseOp != nil {
		op, st.answer = cmd.ParseOp(args)
	}
	if st.answer == nil {
		st.do, err = cmd.ParseKey(args)
	}
	if err == nil {
		err = s.checkKey(args[0])
	}
	p.put(s, st, op)
	return err
}

// addChange appends a command that is given as a change of one key. out receives the messages that it publishes.
func (p *pipeline) addChange(s *session, cmd *command, key []byte, do redis.Change, out *outgoing) {
	if err := s.checkKey(key); err != nil {
		p.addError(err)
		return
	}
	p.put(s, step{cmd: cmd, args: [][]byte{key}, do: do}, node.Op{Kind: node.OpGet, Level: s.level})
	p.calls = append(p.calls, call{cmd: cmd, steps: 1, out: out})
}

// addTxnChange is addChange for several keys. Outside EXEC, it flushes the pipeline before and after the command.
func (p *pipeline) addTxnChange(ctx context.Context, s *session, cmd *command, keys [][]byte, do redis.Txn, out *outgoing) {
	st := step{cmd: cmd, args: keys, txn: do}
	for i, key := range keys {
		err := s.checkKey(key)
		if err == nil && !redis.OneTag(keys) {
			err = redis.ErrCrossSlot
		}
		if err != nil {
			p.addError(err)
			return
		}
		if i > 0 {
			st.others = append(st.others, append([]byte(s.prefix()), key...))
		}
	}
	inExec := p.atomic
	if !inExec {
		p.flush(ctx, s)
	}
	p.put(s, st, node.Op{Kind: node.OpGet, Level: s.level})
	p.calls = append(p.calls, call{cmd: cmd, steps: 1, out: out})
	if !inExec {
		p.atomic = true
		p.flush(ctx, s)
		p.atomic = false
	}
}

// put appends a step. It copies the key and the value, because the ring may still use them after the reply.
func (p *pipeline) put(s *session, st step, op node.Op) {
	prefix, key := s.prefix(), st.args[0]
	own := make([]byte, 0, len(prefix)+len(key)+len(op.Value))
	own = append(append(append(own, prefix...), key...), op.Value...)
	size := len(own) - len(op.Value)
	op.Key = own[:size:size]
	if op.Value != nil {
		op.Value = own[size:]
	}
	p.steps, p.ops, p.size = append(p.steps, st), append(p.ops, op), p.size+len(own)
	if st.answer == nil && !op.Bare {
		p.reads++
	}
}

// flush runs the commands in the pipeline and writes their replies.
func (p *pipeline) flush(ctx context.Context, s *session) {
	if len(p.calls) == 0 && p.watch == nil {
		return
	}
	var txns []*txn
	if p.atomic {
		txns = p.planTxns(ctx, s.door)
	}
	began, ops, groups := time.Now(), p.ops, p.groupByKey(s)
	if groups != nil {
		ops = nil
		for i := range p.steps {
			if p.steps[i].group == nil {
				ops = append(ops, p.ops[i])
			}
		}
	}
	var updates door.Tasks
	defer updates.Wait() // also after a panic, because the updates use the client's input buffer
	if groups != nil {
		p.startUpdates(ctx, s.door, &updates, txns, groups)
	}
	var answers []node.Answer
	if len(ops) > 0 {
		answers = s.door.keys.DoAll(ctx, ops)
	}
	updates.Wait()
	known := p.buffered
	for _, g := range groups {
		if g.err == nil {
			s.replicas, known = int16(g.result.Acks-1), known+len(g.reply.Out)
		} else if !p.atomic && door.FailureOf(g.err) == door.Full {
			g.runSeparately(ctx, s)
		}
	}
	if p.exec != nil {
		p.exec.addSteps(p, answers)
	}
	p.publish(s.door.cfg.Channels)
	if values := p.stringBytes(answers); values > quota.Allowance {
		s.tryReserve(ctx, known+values)
	}
	s.MustReserve(known)
	p.reply(ctx, s, answers, began)
	for _, g := range groups {
		g.reply.Free()
	}
	s.door.stats.add(p)
	p.reset()
}

// startUpdates runs the transactions, one after the other, and then starts the groups that were not part of one.
func (p *pipeline) startUpdates(ctx context.Context, d *Door, updates *door.Tasks, txns []*txn, groups map[string]*keySteps) {
	var replyBytes atomic.Int64
	for _, t := range txns {
		t.run(ctx, d, groups, &replyBytes)
	}
	turns := make(chan struct{}, min(maxUpdates, len(groups)))
	for _, g := range groups {
		if g.done {
			continue
		}
		turns <- struct{}{}
		updates.Go(func() {
			defer func() { <-turns }()
			g.run(ctx, d, &replyBytes)
		})
	}
}

// groupByKey groups the steps of each key that needs a read-modify-write: one of the steps must read before it writes,
// the steps must be atomic, several of them read the same value, or a write would free pages that an earlier step has
// yet to read.
func (p *pipeline) groupByKey(s *session) map[string]*keySteps {
	var groups map[string]*keySteps
	join := func(key []byte) {
		if groups == nil {
			groups = make(map[string]*keySteps)
		}
		if groups[string(key)] == nil {
			groups[string(key)] = &keySteps{key: key, reply: s.newReply()}
		}
	}
	var seen map[string]bool // whether a step on the key may read pages
	for i := range p.steps {
		st, key := &p.steps[i], p.ops[i].Key
		if st.inTxn || st.answer == nil && st.cmd.Flags&redis.ReadOnly == 0 {
			join(key)
		}
		readsPages, again := seen[string(key)]
		if !p.atomic && st.answer != nil && !readsPages {
			continue
		}
		if again {
			join(key)
		}
		if seen == nil {
			seen = make(map[string]bool)
		}
		seen[string(key)] = !p.ops[i].Bare && st.cmd.Group != "string"
	}
	for _, w := range p.watch {
		join(w.key)
		w.group = groups[string(w.key)]
		w.group.watch = w
	}
	if groups == nil {
		return nil
	}
	for i := range p.steps {
		st := &p.steps[i]
		if st.group = groups[string(p.ops[i].Key)]; st.group == nil {
			continue
		}
		if st.txn != nil && !st.inTxn {
			st.do = st.asSingleKey(st.group.key)
		}
		if st.do == nil && st.txn == nil {
			st.do, _ = st.cmd.ParseKey(st.args) // the arguments are good: they made an operation
		}
		st.group.steps = append(st.group.steps, st)
	}
	return groups
}

// maxUpdates limits how many keys an EXEC updates concurrently, because each update holds a value and its reply in
// memory.
const maxUpdates = 32

// reply writes the replies to all commands, in order.
func (p *pipeline) reply(ctx context.Context, s *session, answers []node.Answer, began time.Time) {
	w, now, steps, ops := &s.Reply, time.Now(), p.steps, p.ops
	for _, c := range p.calls {
		from := len(w.Out)
		switch {
		case c.err != nil:
			w.Fail(c.err)
		case c.reply != nil:
			w.Append(c.reply)
		default:
			merger := c.cmd.Merger(w, c.steps)
			for i := range steps[:c.steps] {
				at := len(w.Out)
				if st := &steps[i]; st.group != nil {
					p.next(w, st)
				} else {
					p.answer(ctx, s, st, ops[i].Key, &answers[0], now.UnixMilli())
					answers = answers[1:]
				}
				merger.Add(w, at)
			}
			end := len(w.Out)
			for merger.End(w); quota.Await(ctx, w.Err()); merger.End(w) {
				w.Truncate(end)
			}
			w.Finish(from) // only reads can be incomplete: the replies of writes are small or were checked by their group
			steps, ops = steps[c.steps:], ops[c.steps:]
		}
		if c.cmd != nil {
			c.cmd.count(now.Sub(began), p.failed, w.Out[from:])
		}
		p.failed = 0
		s.suppress(from)
	}
}

// next writes the reply to the next step of a group.
func (p *pipeline) next(w *redis.Reply, st *step) {
	g := st.group
	if g.err != nil {
		p.fail(w, g.err)
		return
	}
	w.Append(g.reply.Out[g.sent:st.end])
	g.sent = st.end
}

// fail writes the reply for an error from the ring.
func (p *pipeline) fail(w *redis.Reply, err error) {
	if p.failed != door.Unknown {
		p.failed = door.FailureOf(err)
	}
	w.Fail(failureOf(err))
}

// answer writes the reply to a step that was a single operation.
func (p *pipeline) answer(ctx context.Context, s *session, st *step, key []byte, a *node.Answer, now int64) {
	w := &s.Reply
	switch {
	case a.Err == nil && st.answer == nil:
		if err := p.read(ctx, s, st, key, &a.Result, now); quota.Refused(err) {
			p.fail(w, err)
			return
		} else if err != nil {
			p.readAgain(ctx, s, st, key)
			return
		}
		if a.Result.Found {
			p.hits++
		} else {
			p.misses++
		}
	case a.Err == nil:
		s.replicas = int16(a.Result.Acks - 1)
		st.answer(w, &a.Result, false)
	case door.FailureOf(a.Err) == door.Refused && st.answer != nil:
		st.answer(w, &a.Result, true)
	default:
		p.fail(w, a.Err)
	}
}

// read runs a read-only step on the result of its get, and waits for memory if necessary. If read returns an error, it
// has written no reply.
func (p *pipeline) read(ctx context.Context, s *session, st *step, key []byte, r *node.Result, now int64) error {
	from := len(s.Out)
	run := func(backing redis.Backing) error {
		p.v.Load(backing, r, now)
		st.do(&p.v, &s.Reply)
		err := cmp.Or(p.v.Err(), s.Err())
		if p.v = (redis.Value{}); err != nil {
			s.Truncate(from)
		}
		return err
	}
	if r.Form == node.Plain { // a scope and a backing allocate, and a string rarely needs them
		if err := run(redis.Backing{}); err == nil {
			return nil
		}
	}
	return quota.Do(ctx, func(ctx context.Context) error { return run(s.door.backing(ctx, key)) })
}

// readAgain retries a read-only step whose collection could not be read completely.
func (p *pipeline) readAgain(ctx context.Context, s *session, st *step, key []byte) {
	g := keySteps{key: key, steps: []*step{st}, reply: s.newReply()}
	if g.run(ctx, s.door, new(atomic.Int64)); g.err != nil {
		p.fail(&s.Reply, g.err)
		return
	}
	s.Append(g.reply.Out)
	g.reply.Free()
}

// maxKept is the largest capacity, in commands, that a pipeline keeps for reuse.
const maxKept = 64

// reset empties the pipeline and drops its references to arguments and values.
func (p *pipeline) reset() {
	if max(cap(p.calls), cap(p.ops), cap(p.args)/4) > maxKept {
		p.calls, p.steps, p.ops, p.args = nil, nil, nil, nil
	}
	clear(p.calls)
	clear(p.steps)
	clear(p.ops)
	clear(p.args)
	p.calls, p.steps, p.ops, p.args, p.size, p.v = p.calls[:0], p.steps[:0], p.ops[:0], p.args[:0], 0, redis.Value{}
	p.reads, p.buffered, p.hits, p.misses = 0, 0, 0, 0
}

// addError appends a command that is rejected.
func (p *pipeline) addError(err error) { p.calls = append(p.calls, call{err: err}) }

// addReply appends a command whose reply is already known. out, which may be nil, is what it publishes.
func (p *pipeline) addReply(reply []byte, out *outgoing) {
	p.calls, p.buffered = append(p.calls, call{reply: reply, out: out}), p.buffered+len(reply)
}
