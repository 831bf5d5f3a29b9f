package resp

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
)

// The event loops of a door.Server call Start and Finish, which together do what Serve does, but never block. They use
// the same code as Serve, and only decide how far they can get with it. Wherever they stop, Serve continues the run on
// the connection's goroutine.

// deferrer is the side of an event loop that a session uses. All connections of a door.Server implement it.
type deferrer interface {
	// Defer leaves the first attempts of operations to the loop, or reports false.
	Defer(ctx context.Context, keys *door.Keys, ops []node.Op, answers []node.Answer, blocking bool) bool
	// Complete retries the deferred operations that have failed.
	Complete(ctx context.Context)
	// RunBegan returns when the loop began the current run.
	RunBegan() time.Time
}

// deferrer returns the connection of a session that an event loop has served, or nil if it is of another type.
func (s *session) deferrer() deferrer {
	d, _ := s.client.conn.(deferrer)
	return d
}

// Limits under which a run needs no memory beyond quota.Allowance, and therefore never waits for memory.
const (
	maxAsyncArgs    = 32       // of a command, and keys of a transaction
	maxAsyncQueued  = 8 << 10  // bytes of the queued commands of a transaction
	maxAsyncReplies = 16 << 10 // bytes; see repliesAreSmall
	replyOverhead   = 128      // bytes that a reply or an error may have besides values
)

// deferredRun is the state of a pipeline whose operations have been passed to deferrer.Defer.
type deferredRun struct {
	ctx      context.Context // nil unless there is such a run
	plan     *plan           // may be nil
	ops      []node.Op       // unless plan is nil: its single operations, and then its programs
	answers  []node.Answer
	accepted bool            // the groups have got their answers
	pop      *blockedCommand // set if the only operation is the first attempt of this command
	dispatch dispatch        // of the programs
}

// Start begins a run, and reports whether Finish may be able to end it.
func (s *session) Start(ctx context.Context, in []byte, r *door.Run) bool {
	loop := s.deferrer()
	if loop == nil || !s.door.hasTxns() || s.door.worksOffline() {
		return false
	}
	s.beginRun(ctx, r, loop.RunBegan())
	p, ctx := s.pipeline, s.visitor.Context(ctx)
	p.async = true
	defer func() { p.async = false }()
	tookAll := s.take(ctx, in, r)
	switch {
	case !tookAll, s.closes, s.waits != nil, r.Skip != 0:
		return false
	case p.blocked != nil:
		return s.deferPop(ctx, p.blocked)
	default:
		return p.deferAll(ctx, s)
	}
}

// hasTxns reports whether the ring certainly supports programs on several keys.
func (d *Door) hasTxns() bool {
	if !d.bySlot.Load() && d.cfg.Ring.Placement() == ring.BySlot {
		d.bySlot.Store(true)
	}
	return d.bySlot.Load() && d.atOwner()
}

// supportsTxn is door.Keys.SupportsTxn. It does not block during Start, which has checked hasTxns.
func (s *session) supportsTxn(ctx context.Context, key []byte) bool {
	return s.pipeline.async || s.door.keys.SupportsTxn(ctx, key)
}

// takesAsync reports whether the session can take a command without blocking. last is set if no input follows it.
func (s *session) takesAsync(cmd *command, args [][]byte, last bool) bool {
	p := s.pipeline
	switch {
	case len(args) > maxAsyncArgs, s.tracker.mayBlock(s.db):
		return false
	case s.tx.open && cmd.mode&immediate == 0: // it is only queued
		return true
	case cmd.oneStep:
		return !s.door.waitQueues.mayAffect(cmd, args)
	case cmd.Name == "multi":
		return len(p.steps) == 0
	case cmd.Name == "exec":
		return last && len(p.steps) == 0 && s.execsAsync()
	case cmd.ParseBlocking != nil:
		return last && len(p.calls) == 0 && len(s.Out) == 0 && !s.door.waitQueues.mayAffect(cmd, args)
	}
	return s.onlyJoinsPipeline(cmd, args)
}

// execsAsync reports whether the session can take the queued commands without blocking.
func (s *session) execsAsync() bool {
	tx := &s.tx
	if !tx.open || tx.watch != nil || tx.keys > maxAsyncArgs || tx.size > maxAsyncQueued {
		return false
	}
	return !slices.ContainsFunc(tx.queued(), func(args [][]byte) bool {
		cmd, err := s.door.commands.resolve(args)
		return err != nil || len(args) > maxAsyncArgs || !s.onlyJoinsPipeline(cmd, args)
	})
}

// onlyJoinsPipeline reports whether taking a command does no more than add it to the pipeline.
func (s *session) onlyJoinsPipeline(cmd *command, args [][]byte) bool {
	switch {
	case s.door.waitQueues.mayAffect(cmd, args):
		return false
	case cmd.ParseKey != nil:
		return cmd.ParseBlocking == nil && cmd.ParseStreamRead == nil && cmd.ParseTxn == nil && cmd.ParseQuery == nil
	case cmd.Name == "eval", cmd.Name == "eval_ro":
		return declaresKeys(args) && lua.Cached(s.door.scripts, args[1])
	case cmd.Name == "evalsha", cmd.Name == "evalsha_ro":
		return declaresKeys(args) && lua.ByDigest(s.door.scripts, args[1]) != nil
	}
	return cmd.Name == "ping" && len(args) == 1 // a message could have to wait for memory
}

// declaresKeys reports whether a script names its keys, so that this server need not run it to find them.
func declaresKeys(args [][]byte) bool {
	keys, _, _ := scriptKeys(args)
	return len(redis.WithoutEmpty(keys)) > 0
}

// deferAll passes the pipeline's operations and programs to the event loop. If it reports false, it has changed
// nothing.
func (p *pipeline) deferAll(ctx context.Context, s *session) bool {
	d := &p.deferred
	if oneWrite := len(p.steps) == 1 && p.steps[0].answer != nil && p.watch == nil; !oneWrite {
		d.plan = p.plan(ctx, s)
	}
	ops, ok := p.ops, true
	if d.plan != nil {
		d.dispatch.init(ctx, s, d.plan.atOwner)
		d.dispatch.budgetPrograms(p, d.plan.groups)
		d.ops = append(d.ops, d.plan.ops...)
		for _, g := range d.plan.groups {
			ok = ok && d.addProgram(g)
		}
		ops = d.ops
	}
	if ok && len(ops) > 0 {
		d.answers = slices.Grow(d.answers, len(ops))[:len(ops)]
		ok = s.deferrer().Defer(ctx, s.door.keys, ops, d.answers, false)
	}
	if !ok {
		for i := range p.steps {
			p.steps[i].group = nil
		}
		p.resetPlan()
		d.reset()
		return false
	}
	d.ctx = ctx
	return true
}

// addProgram appends the first attempt of a program to the operations, and reports whether it can go to its owner.
func (d *deferredRun) addProgram(g *group) bool {
	d.dispatch.prepare(g)
	op, err := d.dispatch.encode(g)
	d.ops = append(d.ops, op)
	return err == nil && !g.local
}

// deferPop passes the first attempt of a blocking command to the event loop. The queue of a busy worker is rarely
// empty, so that attempt usually ends the command.
func (s *session) deferPop(ctx context.Context, c *blockedCommand) bool {
	if len(c.Keys) != 1 || c.NoWait || c.Move != nil {
		return false
	}
	p, key := s.pipeline, append([]byte(c.prefix), c.Keys[0]...)
	c.arrived = s.door.waitQueues.now()
	step, _ := s.firstStep(c, 0, string(key))
	if step.Ticket == nil { // another client has blocked on the key in the meantime
		return false
	}
	d, g := &p.deferred, p.newGroup()
	g.keys, g.program.Steps, g.mayWrite = append(g.keys, key), append(g.program.Steps, step), true
	d.dispatch.init(ctx, s, s.door.atOwner())
	d.dispatch.rights = nil // see checkBlocking
	d.answers = append(d.answers, node.Answer{})
	ok := d.addProgram(g)
	if ok {
		ok = s.deferrer().Defer(ctx, s.door.keys, d.ops, d.answers, true)
	}
	if !ok {
		p.resetPlan()
		d.reset()
		return false
	}
	d.ctx, d.pop, c.deferred = ctx, c, p
	return true
}

// Finish ends a run whose deferred operations have all succeeded, unless that could block.
func (s *session) Finish(r *door.Run) (taken int, ok bool) {
	p := s.pipeline
	d := &p.deferred
	for i := range d.answers {
		result := &d.answers[i].Result
		if result.Manifest || result.Form != node.Plain { // reading the value may need more operations
			return 0, false
		}
	}
	if !s.repliesAreSmall() || s.tracker != nil && s.tracker.NeedsSync() {
		return 0, false
	}
	if d.pop != nil {
		return s.finishPop(r)
	}
	if d.plan != nil {
		d.accept()
		if slices.ContainsFunc(d.plan.groups, func(g *group) bool { return g.err != nil || len(g.result.Messages) > 0 }) {
			return 0, false
		}
	}
	if onlyOperations := d.plan == nil && p.exec == nil && p.buffered == 0 && len(p.ops) > 0; onlyOperations {
		// Their replies need no reservation. Nothing is published either, because Start takes no PUBLISH.
		p.reply(d.ctx, s, d.answers, p.began)
		s.predict(len(s.Out))
		s.door.stats.add(p)
		p.reset()
	} else {
		p.completeDeferred(s)
	}
	return s.endRun(r), true
}

// repliesAreSmall reports whether the replies to the deferred commands certainly need no memory from the pool.
func (s *session) repliesAreSmall() bool {
	p, d := s.pipeline, &s.pipeline.deferred
	size := s.replyBytes() + replyOverhead*len(p.calls)
	unshared := d.answers
	if d.plan != nil {
		unshared = d.answers[len(d.plan.ops):]
		for i := range p.steps {
			if st := &p.steps[i]; st.group == nil { // several steps may share one result
				size += len(d.answers[st.index].Result.Value)
			}
		}
	}
	for i := range unshared {
		size += len(unshared[i].Result.Value)
	}
	return size <= maxAsyncReplies
}

// finishPop is Finish for the first attempt of a blocking command.
func (s *session) finishPop(r *door.Run) (taken int, ok bool) {
	p := s.pipeline
	d := &p.deferred
	result, err := decodeResult(d.answers[0].Result.Value, 1)
	if err != nil || len(result.Replies[0]) == 0 {
		return 0, false
	}
	c := d.pop
	c.busy = time.Since(c.began)
	if result.Modified {
		c.acks.Add(s.door.programAcks(&d.answers[0].Result, p.firstGroup.keys[0]))
	}
	s.replyToBlocked(c, result.Replies[0], nil)
	p.reset()
	c.recycle()
	return s.endRun(r), true
}

// accept gives the groups their answers, unless it has done so before.
func (d *deferredRun) accept() {
	if d.accepted {
		return
	}
	d.accepted = true
	for i, g := range d.plan.groups {
		a := &d.answers[len(d.plan.ops)+i]
		d.dispatch.accept(g, a.Result, a.Err)
	}
}

// completeDeferred is the rest of flush, once the answers of the deferred operations are final.
func (p *pipeline) completeDeferred(s *session) {
	d := &p.deferred
	answers := d.answers
	if d.plan != nil {
		d.accept()
		d.dispatch.postpones = p.divisible(s)
		d.dispatch.retryFailed(d.plan.groups)
		answers = p.endPlan(&d.dispatch, d.plan, answers[:len(d.plan.ops)])
	}
	if len(p.calls) == 0 { // as after MULTI, or an incomplete command
		p.reset()
		return
	}
	p.complete(d.ctx, s, d.plan, answers, p.began)
}

// reset drops the state of a run, and keeps the memory of its lists.
func (d *deferredRun) reset() {
	if d.plan != nil || len(d.ops) > 0 {
		d.dispatch = dispatch{}
	}
	d.ctx, d.plan, d.pop, d.accepted = nil, nil, nil, false
	d.ops, d.answers = emptied(d.ops), emptied(d.answers)
}
