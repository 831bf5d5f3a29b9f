package resp

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
)

// EXEC normally flushes the pipeline, and then runs its commands as a pipeline of their own. A series of transactions
// would take a commit each that way. A transaction therefore joins the pipeline if all of its steps can be in one
// program, or if it only reads. A program is atomic, so it may hold other commands and transactions too. If it fails, it
// is split only between transactions. Which earlier steps may stay in the pipeline is decided in order.go.

// joinedExec is a transaction in a pipeline. The call of EXEC is followed by the calls of the queued commands.
type joinedExec struct {
	cmd      *command // EXEC
	queue    *commandQueue
	calls    int
	steps    int
	position int // of its reply among those of the pipeline
	outcome  execOutcome
}

// A transaction beyond these limits gains little from sharing its commit.
const (
	maxJoinedKeys  = maxRun / 4
	maxJoinedBytes = maxRunBytes / 4
)

// mixesPipelines reports whether a pipeline may stay open across transactions and SELECT. The default keyspace
// notifications describe commits, so their subscribers would miss a key that one transaction creates and the next deletes.
func (d *Door) mixesPipelines() bool { return d.hasTxns() && !d.cfg.Channels.Heeded() }

// execJoins reports whether the open transaction should join the pipeline.
func (s *session) execJoins() bool {
	_, _, joins := s.execKeys()
	return joins
}

// execKeys returns the keys of the open transaction and whether it only reads, provided that it should join the pipeline.
func (s *session) execKeys() (keys [][]byte, onlyReads, joins bool) {
	p, tx := s.pipeline, &s.tx
	alone := len(p.steps) == 0 && !p.continues
	plain := tx.open && !tx.broken && !tx.unguarded && tx.watch == nil && s.silent == replies
	if alone || !plain || tx.keys > maxJoinedKeys || tx.size > maxJoinedBytes || !s.door.mixesPipelines() {
		return nil, false, false
	}
	onlyReads = true
	for _, args := range tx.queued() {
		cmd, _ := s.door.commands.resolve(args) // it has been resolved before it was queued
		own, ok := s.joinedKeys(cmd, args)
		if !ok {
			return nil, false, false
		}
		keys, onlyReads = append(keys, own...), onlyReads && cmd.Flags&redis.ReadOnly != 0
	}
	return keys, onlyReads, onlyReads || len(keys) == 0 || s.oneTag(keys)
}

// joinedKeys returns the keys of a command. It reports false unless the command certainly does no more than add a call
// to the pipeline.
func (s *session) joinedKeys(cmd *command, args [][]byte) (keys [][]byte, ok bool) {
	if cmd.mode&stateless != 0 {
		return nil, cmd.plan != nil || cmd.Name == "ping"
	}
	keys = redis.WithoutEmpty(cmd.keysIn(args))
	switch {
	case len(keys) == 0:
		return nil, cmd.plan != nil && s.singleShard() // elsewhere, a script could use any hash tag
	case cmd.ParseTxn != nil, cmd.ParseQuery != nil, cmd.ParseBlocking != nil:
		return keys, s.oneTag(keys)
	}
	return keys, cmd.ParseKey != nil || cmd.plan != nil
}

// joinExec adds the open transaction to the pipeline.
func (s *session) joinExec(ctx context.Context, cmd *command) {
	p, queued := s.pipeline, s.tx.queued()
	if err := s.admitExec(ctx); err != nil {
		s.tx.end(s.door)
		p.calls = append(p.calls, call{cmd: cmd, err: err})
		return
	}
	x := &joinedExec{cmd: cmd, queue: s.tx.queue, position: len(p.calls) - p.nested}
	s.tx.queue = nil // from here on, the size of the run limits its memory
	s.tx.end(s.door)
	p.calls, p.joined, p.mixed = append(p.calls, call{exec: x}), append(p.joined, x), true
	firstCall, firstStep := len(p.calls), len(p.steps)

	p.atomic, p.exec, p.joining, p.execution.rights = true, &x.outcome, x, s.currentRights()
	for _, args := range queued {
		cmd, err := s.door.commands.resolve(args)
		s.do(ctx, cmd, args, err)
	}
	p.atomic, p.exec, p.joining, p.execution.rights = false, nil, nil, nil

	x.calls, x.steps = len(p.calls)-firstCall, len(p.steps)-firstStep
	p.nested += x.calls
	keys := make([][]byte, 0, 8)
	for i := firstStep; i < len(p.steps); i++ {
		keys = append(keys, p.ops[i].Key)
	}
	ordered := severalKeys(keys) && redis.OneTag(keys)
	for i := firstStep; i < len(p.steps); i++ {
		p.steps[i].exec, p.steps[i].ordered = x, ordered
	}
}

// extent returns the numbers of calls and steps that make up the reply which begins with this call.
func (c *call) extent() (calls, steps int) {
	if c.exec != nil {
		return 1 + c.exec.calls, c.exec.steps
	}
	return 1, c.steps
}

// inseparable reports whether two steps belong to one transaction.
func inseparable(a, b *step) bool { return a.exec != nil && a.exec == b.exec }

// separable reports whether the program can be split.
func (g *group) separable() bool {
	return len(g.steps) > 1 && !inseparable(g.steps[0], g.steps[len(g.steps)-1])
}

// cutNear returns the length of a prefix of steps that divides no transaction. That is at most n, unless the first
// transaction is longer.
func cutNear(steps []*step, n int) int {
	divides := func(at int) bool { return at < len(steps) && inseparable(steps[at-1], steps[at]) }
	for at := min(n, len(steps)); at > 0; at-- {
		if !divides(at) {
			return at
		}
	}
	for divides(n) {
		n++
	}
	return n
}

// settleJoined derives the outcomes of the joined transactions from their steps.
func (p *pipeline) settleJoined(answers []node.Answer) {
	for i := range p.steps {
		st := &p.steps[i]
		if st.exec == nil {
			continue
		}
		if i == 0 || !inseparable(&p.steps[i-1], st) {
			st.exec.outcome = execOutcome{} // the steps may have run again
		}
		if st.group != nil {
			st.exec.outcome.add(st.group.err, st.group.result.Modified && !st.readOnly())
		} else {
			st.exec.outcome.add(answers[i].Err, st.answer != nil)
		}
	}
}

// endReply completes the reply to EXEC, which starts at an offset.
func (x *joinedExec) endReply(s *session, from int, took time.Duration) {
	x.outcome.replaceReply(&s.Reply, from)
	s.Reply.Finish(from)
	s.finish(x.cmd, nil, took, 0, s.Out[from:])
	s.endReply(from)
}

func (p *pipeline) resetJoined() {
	for _, x := range p.joined {
		x.queue.recycle()
	}
	p.joined, p.nested = emptied(p.joined), 0
}
