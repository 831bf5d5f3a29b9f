package resp

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/door"
)

const (
	// maxReplyBytes limits the replies to the programs of one run. A program that would exceed it has no effect.
	maxReplyBytes = program.MaxReplyBytes
	// maxConcurrent limits how many programs of a pipeline run or are sent again at the same time.
	maxConcurrent = 32
	// shortScript is the size up to which the source of a new script is sent with its first call. Any other source is
	// sent when the owner asks for it, because an owner caches the scripts that it has run.
	shortScript = 256
	// memoryPause is the time after which a program is sent again if its owner was short of memory.
	memoryPause = 20 * time.Millisecond
	// memoryWait is the time that a command must have left for that, because the owner waits for memory too.
	memoryWait = time.Second
)

const (
	errSlow         redis.Error = "ERR the commands took too long and nothing was applied; send fewer at a time"
	errLargeProgram redis.Error = "ERR the commands on one key or hash tag exceed the size limit of 40 MiB; nothing was applied"
)

// dispatch sends the programs of one pipeline to their owners, and sends a program again if it has failed without
// effect for a reason that can be cured.
//
// The size of a reply is not known in advance, and the reply to a write cannot be refused once it arrives. Each program
// therefore starts with a small reply limit. If that is not enough, dispatch reserves memory and raises the limit.
type dispatch struct {
	ctx     context.Context
	s       *session
	atOwner bool
	rights  []byte

	admission *load.Pipeline // set if runAll may execute in parts

	postpones bool      // a program that overflows will run again later; see overflow.go
	lateAt    time.Time // set for a wide pipeline; see late

	replyBytes atomic.Int64
	overflowed atomic.Bool   // a reply did not fit, so larger limits for other programs would probably be in vain
	large      chan struct{} // held by the program that reserves memory; nil unless programs run concurrently
}

func (s *session) newDispatch(ctx context.Context, atOwner bool) *dispatch {
	x := new(dispatch)
	x.init(ctx, s, atOwner)
	return x
}

// init prepares a zero dispatch.
func (x *dispatch) init(ctx context.Context, s *session, atOwner bool) {
	if atOwner {
		quota.From(ctx).Yield()
	}
	x.ctx, x.s, x.atOwner, x.rights = ctx, s, atOwner, s.encodedRights()
}

// atOwner reports whether programs run at the owners of their keys.
func (d *Door) atOwner() bool { return d.cfg.Programs != nil && d.cfg.Programs() }

func (d *Door) worksOffline() bool { return d.keys.Internal(contract.InModule{}).WorksOffline() }

// runAll executes single operations and programs in one batch. It returns the answers to the operations.
func (x *dispatch) runAll(ops []node.Op, groups []*group) []node.Answer {
	if len(ops) == 0 && len(groups) == 1 {
		x.run(groups[0])
		return nil
	}
	tasks := programTasks{dispatch: x}
	defer tasks.Wait() // also after a panic, because the programs refer to the client's input buffer
	singles := len(ops)
	var sent []*group
	for _, g := range groups {
		if !x.atOwner {
			tasks.start(func() { x.run(g) })
			continue
		}
		x.prepare(g)
		var op node.Op
		if op, g.err = x.encode(g); g.err == nil {
			ops, sent = append(ops, op), append(sent, g)
		}
	}
	if len(ops) == 0 {
		return nil
	}
	answers := x.s.door.keys.DoAll(x.admission.InParts(x.ctx, len(ops)), ops)
	for i, g := range sent {
		if a := &answers[singles+i]; !x.accept(g, a.Result, a.Err) {
			tasks.start(func() { x.retry(g) })
		}
	}
	return answers[:singles]
}

// programTasks runs up to maxConcurrent tasks for the programs of a dispatch.
type programTasks struct {
	door.Tasks
	*dispatch
	running chan struct{}
}

func (t *programTasks) start(task func()) {
	if t.running == nil {
		t.running, t.large = make(chan struct{}, maxConcurrent), make(chan struct{}, 1)
	}
	t.running <- struct{}{}
	t.Go(func() {
		defer func() { <-t.running }()
		task()
	})
}

// retryFailed retries the programs whose first attempts have failed.
func (x *dispatch) retryFailed(groups []*group) {
	if !slices.ContainsFunc(groups, func(g *group) bool { return g.err != nil }) {
		return
	}
	tasks := programTasks{dispatch: x}
	defer tasks.Wait()
	for _, g := range groups {
		if g.err != nil {
			tasks.start(func() { x.retry(g) })
		}
	}
}

// run executes one program, and sets its outcome.
func (x *dispatch) run(g *group) {
	if x.prepare(g); !x.send(g) {
		x.retry(g)
	}
}

// resume is run for a program whose first attempt was deferred, and got the answer a.
func (x *dispatch) resume(g *group, a *node.Answer) {
	x.prepare(g)
	x.s.deferrer().Complete(x.ctx)
	if succeeded := x.accept(g, a.Result, a.Err); !succeeded {
		x.retry(g)
	}
}

// runSeparately runs each step of a failed program as a program of its own, in order, and returns the new groups. A
// full store, for example, admits a pop but not the push that was pipelined with it.
//
// In a single-shard database a program holds a whole pipeline, which usually fails only because it exceeds a size
// limit. It is therefore split in halves, which takes far fewer round trips. So is any other long program.
//
// If a step is postponed, so are the steps after it, which keeps them in order. The steps of a transaction stay
// together.
func (x *dispatch) runSeparately(failed *group) (groups []*group) {
	size := 1
	if failed.singleShard() || len(failed.steps) > maxConcurrent {
		size = (len(failed.steps) + 1) / 2
	}
	for rest := failed.steps; len(rest) > 0; {
		steps := rest[:cutNear(rest, size)]
		rest = rest[len(steps):]
		g := &group{partial: true}
		for _, st := range steps {
			var key []byte
			if st.whole == nil {
				key = append([]byte(prefixes[st.db]), st.args[0]...)
			}
			g.add(x.s, st, key)
		}
		if x.postpones && len(groups) > 0 && overflows(groups[len(groups)-1].err) {
			g.err, groups = door.ErrTooMuch, append(groups, g)
			continue
		}
		x.run(g)
		if g.separable() && mayWorkSeparately(g.err) {
			groups = append(groups, x.runSeparately(g)...)
		} else {
			groups = append(groups, g)
		}
	}
	return groups
}

// mayWorkSeparately reports whether a program has failed, without effect, for a reason that need not hold for each of
// its steps.
func mayWorkSeparately(err error) bool {
	switch door.FailureOf(err) {
	case door.Full, door.Invalid, door.Denied, door.TooMuch, door.Broken:
		return !errors.Is(err, quota.ErrExhausted)
	case 0:
		causes := []error{errLargeProgram, errOldOwner, node.ErrApart, program.ErrInvalidKey, program.ErrPanic}
		return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
	}
	return false
}

// prepare sets up a program for its first attempt.
func (x *dispatch) prepare(g *group) {
	g.local, g.program.Rights, g.program.ReplyLimit = !x.atOwner, x.rights, quota.Allowance
	g.program.Yields = x.atOwner
	g.program.StreamNodeEntries = int(x.s.door.streamNodeEntries.Load())
	if !g.mayWrite { // door.Keys charges such a reply when it arrives, and drops it if necessary, as it does for a get
		g.program.ReplyLimit = x.mediumReply()
		if x.atOwner { // otherwise large reads would fill the tag's queue with attempts whose replies are all dropped
			g.program.ReadLimit = x.mediumReply()
		}
	}
	if g.budget > 0 {
		g.program.ReplyLimit = min(g.program.ReplyLimit, g.budget)
		g.program.ReadLimit = min(g.program.ReadLimit, g.budget+quota.Allowance)
	}
}

// mediumReply returns the size of the largest reply that a program may get without a credit; see quota.Borrow.
func (x *dispatch) mediumReply() int {
	return min(1<<20, x.s.door.cfg.MaxValue) + quota.Allowance
}

// encode returns the operation for the next attempt of a program.
func (x *dispatch) encode(g *group) (node.Op, error) {
	for i, st := range g.steps {
		if script := st.whole; script != nil {
			g.program.Steps[i].Source = nil
			if script.sendSource || g.withSources || g.local {
				g.program.Steps[i].Source = script.source
			}
		}
	}
	p := g.program
	if deadline, ok := x.ctx.Deadline(); ok {
		p.Timeout = max(time.Until(deadline), 1)
		if g.budget > 0 {
			p.Timeout = max(p.Timeout/wideTimeShare, 1)
		}
	}
	code := p.Encode()
	if len(code) > node.MaxProgramBytes {
		return node.Op{}, errLargeProgram
	}
	op := door.Program(g.keys[0], code, g.mayWrite)
	op.Writer, op.Budget = g.writer, uint32(g.budget)
	return op, nil
}

// send makes one attempt, and reports whether it has succeeded.
func (x *dispatch) send(g *group) bool {
	op, err := x.encode(g)
	var r node.Result
	switch d := x.s.door; {
	case err != nil:
	case x.replyBytes.Load() >= maxReplyBytes:
		err = door.ErrTooMuch
	case g.local:
		r, err = d.keys.CompareAndSet(x.ctx, op, slices.Clone(g.keys[1:]), d.local.RunContext)
	default:
		r, err = d.keys.Do(x.ctx, op)
	}
	return x.accept(g, r, err)
}

// accept records the outcome of an attempt, and reports whether it has succeeded.
func (x *dispatch) accept(g *group, r node.Result, err error) bool {
	g.unanswered = false
	if g.err = err; err == nil {
		g.result, g.err = decodeResult(r.Value, len(g.program.Steps))
		g.acks, g.origin = r.Acks, 0
		if !g.local {
			g.acks, g.origin = x.s.door.programAcks(&r, g.keys[0]), originOf(&r)
		}
		x.replyBytes.Add(int64(len(r.Value)))
	}
	g.explainOldOwner()
	return g.err == nil
}

// retry sends a program whose attempt has failed again, for as long as that is safe and may help. Each of these
// attempts is a new request, unlike the retries of door.Keys.
func (x *dispatch) retry(g *group) {
	locked := false
	lock := func() {
		if !locked && x.large != nil {
			x.large <- struct{}{}
			locked = true
		}
	}
	defer func() {
		if locked {
			<-x.large
		}
	}()
	for {
		if err := x.postponement(g); err != nil {
			g.err = err
			return
		}
		switch err := g.err; {
		case g.onlyCaches(): // a read must not fail because the store is full, or report an unknown outcome
			g.forbidWrites()
		case errors.Is(err, node.ErrUnknown):
			return
		case errors.Is(err, program.ErrReserved):
			x.yield(g)
		case errors.Is(err, program.ErrNoSource) && !g.withSources:
			g.withSources = true
		case errors.Is(err, node.ErrInvalid) && !g.local && !g.singleShard():
			// The owner, or one of its replicas, cannot run programs.
			g.local, g.program.ReadLimit = true, 0
		case quota.Short(err) && x.postpones && g.partial && quota.From(x.ctx).Credit() > 0:
			g.err = door.ErrTooMuch // waiting would take the memory that the owner needs for this read
			return
		case quota.Short(err) && !g.local: // the reply to a read has arrived, and was dropped
			if lock(); !x.makeRoom(err) {
				return
			}
		case errors.Is(err, quota.ErrExhausted) && !g.local && x.pause():
		case errors.Is(err, program.ErrReplyTooLarge):
			lock()
			g.program.ReadLimit = 0
			if g.program.ReplyLimit, g.err = x.raise(g); g.err != nil {
				if overflows(g.err) && x.postpones {
					x.overflowed.Store(true)
				}
				return
			}
		default:
			return
		}
		if x.late() {
			g.err = door.ErrTooMuch
			return
		}
		if x.send(g) {
			return
		}
	}
}

// pause waits for memoryPause, and reports whether there is time for another attempt.
func (x *dispatch) pause() bool {
	if deadline, ok := x.ctx.Deadline(); ok && time.Until(deadline) < memoryWait {
		return false
	}
	return pace.Pause(x.ctx, memoryPause, nil)
}

// decodeResult decodes the reply to a program with that many steps. It gives failures the classes of door.FailureOf.
func decodeResult(b []byte, steps int) (program.Result, error) {
	r, err := program.DecodeResult(b)
	switch {
	case err == nil && len(r.Replies) != steps:
		return program.Result{}, fmt.Errorf("%w: %w", node.ErrUnknown, program.ErrMalformed)
	case errors.Is(err, program.ErrDenied):
		err = &access.Refusal{Text: err.Error(), Err: access.ErrDenied}
	case errors.Is(err, program.ErrTooSlow):
		err = errSlow
	}
	return r, err
}
