package resp

import (
	"cmp"
	"context"
	"time"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// flush runs the commands in the pipeline and writes their replies.
func (p *pipeline) flush(ctx context.Context, s *session) {
	if len(p.calls) == 0 && p.watch == nil {
		return
	}
	ctx, began := s.current(ctx), time.Now()
	plan, answers := p.execute(ctx, s)
	p.complete(ctx, s, plan, answers, began)
	clear(p.oneAnswer[:])
}

// execute runs the steps. It returns one answer for each step, but those of the steps in a group are unused.
func (p *pipeline) execute(ctx context.Context, s *session) (plan *plan, answers []node.Answer) {
	plan = p.plan(ctx, s)
	if plan != nil {
		x := s.newDispatch(ctx, plan.atOwner)
		x.postpones, x.admission = p.divisible(s), p.admission
		x.budgetPrograms(p, plan.groups)
		answers = p.endPlan(x, plan, x.runAll(plan.ops, plan.groups))
	} else if len(p.ops) == 1 {
		answers = p.oneAnswer[:]
		answers[0].Result, answers[0].Err = s.door.keys.Do(ctx, p.ops[0])
	} else if len(p.ops) > 1 {
		answers = s.door.keys.DoAll(p.admission.InParts(ctx, len(p.ops)), p.ops)
	}
	return plan, answers
}

// complete writes the replies to the commands, whose operations and programs have ended. plan may be nil.
func (p *pipeline) complete(ctx context.Context, s *session, plan *plan, answers []node.Answer, began time.Time) {
	known := p.buffered
	if plan != nil {
		known += p.countGroups(s, plan.groups)
	}
	if p.exec != nil {
		p.exec.addSteps(p, answers)
	}
	if len(p.joined) > 0 {
		p.settleJoined(answers)
	}
	if p.divisible(s) && p.outgrowsRun(s, answers, known) {
		p.replyInParts(ctx, s, answers, began)
	} else {
		p.publish(s.door.cfg.Channels)
		p.reserve(ctx, s, answers, known)
		from := len(s.Out)
		p.reply(ctx, s, answers, began)
		s.predict(len(s.Out) - from)
	}
	s.door.stats.add(p)
	p.reset()
}

// reserve makes room for the replies. known is the size of those that are already encoded.
func (p *pipeline) reserve(ctx context.Context, s *session, answers []node.Answer, known int) {
	if size := known + p.stringBytes(answers); size-p.buffered > quota.Allowance {
		s.tryReserve(ctx, min(size, redis.MaxReply))
	}
	s.MustReserve(known)
}

// endPlan splits the programs that may work in parts. It takes the answers to the plan's operations, and returns the
// answer for each step that is in no group.
func (p *pipeline) endPlan(x *dispatch, plan *plan, got []node.Answer) []node.Answer {
	for _, g := range plan.groups {
		if !p.atomic && g.budget == 0 && g.separable() && mayWorkSeparately(g.err) {
			plan.groups = append(plan.groups, x.runSeparately(g)...)
		}
	}
	if len(got) == 0 {
		return nil
	}
	answers := make([]node.Answer, len(p.steps))
	for i := range p.steps {
		if st := &p.steps[i]; st.group == nil {
			answers[i] = got[st.index]
		}
	}
	return answers
}

// countGroups updates the statistics, the reply to WAIT and the client's cache. It returns the size of the replies.
func (p *pipeline) countGroups(s *session, groups []*group) (size int) {
	for _, g := range groups {
		if g.err != nil {
			continue
		}
		if g.result.Modified {
			s.noteWriteBy(g.origin, g.acks, g.keys[0])
		}
		p.hits, p.misses = p.hits+int64(g.result.Hits), p.misses+int64(g.result.Misses)
		size += totalLen(g.result.Replies)
		if len(g.result.Undeclared) > 0 && s.tracker != nil {
			s.tracker.invalidateScripts(g)
		}
	}
	return size
}

// reply writes the replies to all commands, in order.
func (p *pipeline) reply(ctx context.Context, s *session, answers []node.Answer, began time.Time) {
	w, now, next := &s.Reply, time.Now(), 0
	took := now.Sub(began)
	var commands activity.Ops
	var exec *joinedExec       // whose reply is being written
	var execFrom, execLast int // its offset, and the index of its last call
	for i := range p.calls {
		c := &p.calls[i]
		from := len(w.Out)
		if p.exec != nil {
			w.RESP3 = c.resp3
		}
		switch {
		case c.exec != nil:
			exec, execFrom, execLast = c.exec, from, i+c.exec.calls
			w.Array(exec.calls)
		case c.late != nil:
			s.serveLate(ctx, c, next)
		case c.err != nil:
			w.Fail(c.err)
		case c.reply != nil:
			w.Append(c.reply)
		case c.steps == 1 && p.steps[next].whole != nil:
			p.groupReply(w, &p.steps[next])
		case c.cmd.oneStep && c.steps == 1 && p.steps[next].group == nil:
			p.answer(ctx, s, &p.steps[next], p.ops[next].Key, &answers[next], now.UnixMilli())
			w.Finish(from)
		default:
			merger := c.cmd.Merger(w, c.steps+len(c.misses))
			for i := next; i < next+c.steps; i++ {
				c.mergeMisses(w, &merger, i-next)
				at := len(w.Out)
				if st := &p.steps[i]; st.group != nil {
					p.groupReply(w, st)
				} else {
					p.answer(ctx, s, st, p.ops[i].Key, &answers[i], now.UnixMilli())
				}
				merger.Add(w, at)
			}
			c.mergeMisses(w, &merger, c.steps)
			end := len(w.Out)
			for merger.End(w); quota.Await(ctx, w.Err()); merger.End(w) {
				w.Truncate(end)
			}
			w.Finish(from) // only reads can be incomplete: the replies of writes are small or were limited by their program
		}
		next += c.steps
		if c.cmd != nil || c.err != nil {
			s.door.stats.count(c.cmd, took, p.failed, w.Out[from:])
		}
		if c.cmd != nil {
			commands.Add(c.cmd.countsAsWrite(), isErrorReply(w.Out[from:]))
		}
		if p.failed != 0 && c.cmd != nil && c.cmd.countsAsWrite() {
			s.noteFailedWrite(p.failed, w.Out[from:])
		}
		p.failed = 0
		switch {
		case exec != nil && i == execLast:
			exec.endReply(s, execFrom, took)
			exec = nil
		case exec == nil && (s.silent != replies || s.tracker != nil):
			s.endReply(from)
		}
	}
	p.track(s, commands, took, now)
}

// groupReply writes the reply to a step that was part of a program.
func (p *pipeline) groupReply(w *redis.Reply, st *step) {
	if g := st.group; g.err != nil {
		p.fail(w, g.err)
	} else {
		w.Append(g.result.Replies[st.index])
	}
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
		s.noteResult(&a.Result, key)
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

// readAgain retries, as a program, a read-only step whose collection could not be read completely.
func (p *pipeline) readAgain(ctx context.Context, s *session, st *step, key []byte) {
	g := new(group)
	g.add(s, st, key)
	s.newDispatch(ctx, s.door.atOwner()).run(g)
	p.countGroups(s, []*group{g})
	p.groupReply(&s.Reply, st)
}
