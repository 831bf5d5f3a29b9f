package resp

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/internal/redis/request"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// session is the state of one client connection. A server may have many thousands of idle ones, so it is kept small.
type session struct {
	door    *Door
	client  *client // what other connections can see of it
	visitor *door.Visitor
	parser  request.Parser
	redis.Reply
	pipeline   *pipeline // borrowed while commands run
	tx         transaction
	subscriber subscriber
	tracker    *tracker                         // nil unless CLIENT TRACKING is on
	slots      *slots                           // on the cluster port: the slot assignment for the current run
	db         int                              // from 0 to 31 on every port; see shownDB
	waits      func(ctx context.Context) []byte // the rest of the last command: see door.Run.Wait

	written    *writtenSlots       // for WAIT; nil before the first write
	acks       contract.FewestAcks // for WAIT
	failures   writeFailures       // for WAIT
	level      node.Level          // of reads
	silent     silence
	cluster    bool  // the connection is on the cluster port
	standalone bool  // the connection is on the stand-alone port
	replica    bool  // it is on the replica port, which is a stand-alone port too
	noTouch    bool  // CLIENT NO-TOUCH
	closes     bool  // close the connection after the replies
	narrowRuns uint8 // see narrowAfterSlow
	replyBits  uint8 // the logarithm of the expected size of a reply that may be large; see predict
	ownTimeout bool  // see door.Run.OwnTimeout

	eventTopics int32 // the number of subscriptions to keyspace notifications
}

// silence is what CLIENT REPLY asks for.
type silence uint8

const (
	replies  silence = iota
	skipThis         // the replies up to this one
	skipNext         // and the next one
	never
)

// Serve implements door.Session. It also continues a run that Start has begun.
func (s *session) Serve(ctx context.Context, in []byte, r *door.Run) (taken int) {
	if s.pipeline == nil {
		s.beginRun(ctx, r, time.Now())
	}
	p := s.pipeline
	switch {
	case p.deferred.pop != nil: // Run.Wait continues the attempt
	case p.deferred.ctx != nil:
		s.deferrer().Complete(p.deferred.ctx)
		p.completeDeferred(s)
	default:
		s.take(ctx, in, r)
		p.flush(s.visitor.Context(ctx), s)
	}
	if p.blocked == nil { // whatever the run still waits for is no work
		p.admission.Settle()
	}
	if p.blocked == nil || len(s.Out) > 0 { // a blocking command waits when it has its reply
		s.awaitInvalidations()
	}
	if c := p.blocked; c != nil {
		s.schedule(c.cmd, c, func() ([]byte, error) { return s.await(c) })
	}
	return s.endRun(r)
}

// beginRun borrows a pipeline, and the run's buffer for replies.
func (s *session) beginRun(ctx context.Context, r *door.Run, now time.Time) {
	s.Out, s.Memory, s.pipeline = r.Out, quota.From(ctx), pipelines.Get().(*pipeline)
	s.pipeline.began, s.pipeline.charged, s.parser.MaxBulk = now, 0, s.door.maxValue()
	s.pipeline.admission = r.Internal(contract.InModule{})
	s.client.active.Store(now.UnixMilli())
	r.NeedsClient = s.silent != never // for replyInParts
	if s.cluster {
		s.slots = s.door.slots()
	}
}

// take takes the run's remaining commands. During Start, it reports false if it has stopped before one that may block.
func (s *session) take(ctx context.Context, in []byte, r *door.Run) (tookAll bool) {
	p, memory := s.pipeline, ctx
	if p.async {
		memory = context.Background() // a command with so many arguments that it is charged will be parsed again
	}
	for p.taken < len(in) && s.takesMore(r) {
		n, err := s.parser.NextFor(memory, in[p.taken:])
		r.Skip = s.parser.Skip
		if err != nil {
			s.noteUnparsed(in[p.taken:], err)
			p.taken += n
			p.addError(s.parseFailure(err))
			s.closes, s.tx.broken = !errors.Is(err, request.ErrTooLarge) && !quota.Refused(err), s.tx.open
			continue
		}
		if n == 0 {
			r.Need = s.parser.Need
			if !s.visitor.Known() && max(r.Need, len(in)-p.taken) > door.MaxUnauthenticated {
				p.addError(redis.Error("ERR Protocol error: unauthenticated bulk length"))
				s.closes = true
			}
			break
		}
		args := s.parser.Args
		if len(args) == 0 {
			p.taken += n
			continue
		}
		cmd, err := s.door.commands.resolve(args)
		if p.async && (err != nil || !s.takesAsync(cmd, args, p.taken+n == len(in))) {
			return false
		}
		p.continues = p.taken+n < len(in)
		flushed := false
		if p.mixed && len(p.steps) > 0 && err == nil { // never during Start, which stops before such a barrier
			flushed = s.keepOrder(ctx, cmd, args)
		}
		if err == nil && !flushed {
			switch s.admit(cmd, args, n) {
			case load.Postpone:
				return true
			case load.Refuse:
				err = s.refuse(cmd)
			}
		}
		switch {
		case flushed: // the command is parsed again; after a slow flush, that happens in a run with a new deadline
		case p.async: // Start has added the client's permissions, which its commands cannot change
			p.taken += n
			s.do(ctx, cmd, args, err)
		default:
			p.taken += n
			s.do(s.visitor.Context(ctx), cmd, args, err)
		}
		if s.Memory.ShouldSettle() || p.renewed != nil {
			break
		}
	}
	return true
}

// endRun returns the results of a run, whose pipeline must have been flushed.
func (s *session) endRun(r *door.Run) (taken int) {
	p := s.pipeline
	if p.execution.lazy {
		s.finishLazyExec()
	}
	if queues := p.feeding.queues; len(queues) > 0 { // this must precede the replies
		s.door.waitQueues.noteWrites(queues)
	}
	p.feeding = feeding{}
	p.admission.Charge(p.charged)
	var queued int32 // for CLIENT LIST on other connections
	if s.tx.open {
		queued = int32(len(s.tx.queued())) + 1
	}
	if s.client.inMulti.Load() != queued {
		s.client.inMulti.Store(queued)
	}
	p.renewed, p.scriptSearch, p.admission = nil, nil, nil
	taken, p.taken, p.blocked, s.pipeline = p.taken, 0, nil, nil
	if p.deferred.pop == nil { // otherwise the blocked command still needs its attempt
		pipelines.Put(p) // but not after a panic
	}
	s.parser.Release()
	s.insertInvalidations(true)
	r.Out, r.Close, r.Wait, s.Reply, s.waits = s.Out, s.closes, s.waits, s.newReply(), nil
	r.OwnTimeout, s.ownTimeout, r.NeedsClient = s.ownTimeout, false, s.silent != never
	return taken
}

// replyBytes returns the size of the replies that the current run has produced so far.
func (s *session) replyBytes() int { return len(s.Out) + s.pipeline.buffered }

// Close implements door.Session.
func (s *session) Close() {
	s.dropSubscriptions()
	s.stopTracking()
	s.tx.end(s.door)
	if s.pipeline != nil { // a command has panicked
		s.pipeline.execution.tx.end(s.door)
	}
	s.visitor.Leave()
	s.door.clients.remove(s.client)
}

var queuedReply = []byte("+QUEUED\r\n")

// do runs a command or adds it to the pipeline. cmd and err are the results of commands.resolve.
func (s *session) do(ctx context.Context, cmd *command, args [][]byte, err error) {
	if err != nil && fromBrowser(args) {
		s.closes = true
		return
	}
	if err == nil && cmd.mode&beforeAuth == 0 && !s.visitor.Known() {
		err = errNoAuth
	}
	if err == nil && s.subscriber.busy() {
		err = s.confine(cmd)
	}
	if err == nil && s.door.restoring() && s.pipeline.exec == nil && cmd.needsData() {
		err = errLoading
	}
	if err == nil && s.cluster {
		err = s.redirect(cmd, args)
	}
	if err == nil && s.singleShard() {
		err = s.admitSingleShard(ctx, cmd)
	}
	if err == nil && s.replyBytes() > redis.MaxReply { // only inside EXEC, because a run ends much earlier
		err = redis.ErrReplyTooLarge
	}
	put := err == nil && s.tx.open && cmd.mode&immediate == 0
	if put {
		err = s.tx.add(s, cmd, args)
	} else if err == nil && !cmd.oneStep && s.pipeline.exec == nil {
		err = admitKeys(ctx, keyCharge(cmd, args, s.singleShard()))
	}
	joins := err == nil && cmd.Name == "exec" && s.execJoins()
	if err == nil && !put && !s.pipeline.async { // see takesAsync
		if !joins || s.overtakesBlocked() {
			s.yield(ctx, cmd, args)
		}
		if len(s.pipeline.steps) > 0 && s.pipeline.exec == nil && s.door.worksOffline() { // steps on one key would form a program
			s.pipeline.flush(s.current(ctx), s)
		}
		if s.abandoned() {
			return
		}
		ctx = s.current(ctx)
	}
	if s.tracker != nil {
		s.trackKeys(cmd, args, err == nil && !put)
	}
	if err == nil && !put && s.pipeline.continues {
		s.pipeline.size += hiddenBytes(cmd, args)
	}
	before := len(s.pipeline.calls)
	switch {
	case err != nil:
		s.door.reject(cmd, args)
		s.noteRejected(cmd, err)
		s.tx.broken = s.tx.open
		s.pipeline.addError(err)
	case put:
		s.pipeline.addReply(queuedReply, nil)
	case cmd.oneStep:
		s.client.cmd.Store(cmd)
		s.pipeline.add(s, cmd, args)
	case cmd.ParseBlocking != nil && !s.pipeline.atomic:
		s.client.cmd.Store(cmd)
		s.wait(ctx, cmd, args)
		s.label(before, cmd, args)
	case cmd.ParseStreamRead != nil && !s.pipeline.atomic && s.readStreams(ctx, cmd, args), s.addAtomic(ctx, cmd, args):
		s.client.cmd.Store(cmd)
		s.label(before, cmd, args)
	case cmd.ParseKey != nil:
		s.client.cmd.Store(cmd)
		s.pipeline.add(s, cmd, args)
	case cmd.plan != nil:
		s.client.cmd.Store(cmd)
		cmd.plan(ctx, s, args)
		s.label(before, cmd, args)
	case cmd.mode&stateless != 0:
		s.client.cmd.Store(cmd)
		s.serveEarly(ctx, cmd, args)
	case s.pipeline.exec != nil && s.keepsTransactionWhole(cmd, args):
		s.client.cmd.Store(cmd)
		s.addKeyless(ctx, cmd, args)
	case cmd.mode&prospective != 0 && s.pipeline.exec == nil && len(s.pipeline.steps) > 0 && s.door.mixesPipelines():
		s.client.cmd.Store(cmd)
		s.pipeline.mixed = true
		s.serveEarly(ctx, cmd, args)
	case joins:
		s.joinExec(ctx, cmd)
		s.client.cmd.Store(cmd)
	case s.pipeline.async && cmd.Name == "exec":
		s.client.cmd.Store(cmd)
		s.pipeline.flush(ctx, s)
		s.beginLazyExec(ctx, cmd, args)
	default:
		s.client.cmd.Store(cmd)
		// The command may depend on earlier ones, or affect later ones.
		s.pipeline.flush(ctx, s)
		if s.abandoned() {
			return
		}
		from := s.serve(s.current(ctx), cmd, args)
		if outcome := s.pipeline.exec; outcome != nil {
			outcome.addReply(cmd, s.Out[from:])
		}
		s.endReply(from)
	}
}

// serve runs a command that bypasses the pipeline, and returns the offset of its reply.
func (s *session) serve(ctx context.Context, cmd *command, args [][]byte) (from int) {
	from, began := len(s.Out), time.Now()
	if s.pipeline.exec != nil { // Reply.Text charges nothing, and the replies of a transaction add up
		s.tryReserve(ctx, 0)
		s.Reserve(0)
	}
	if s.Err() == nil {
		cmd.serve(ctx, s, args)
	}
	s.Reply.Finish(from)
	took := time.Since(began)
	if isHousekeeping(cmd) && !s.pipeline.async { // an event loop cannot yield
		s.pipeline.charged += took
	}
	s.finish(cmd, args, took, 0, s.Out[from:])
	return from
}

// fromBrowser reports whether args are the start of an HTTP request. Without this check, a web page could make a
// browser send commands in the body of a request.
func fromBrowser(args [][]byte) bool {
	is := func(word string) bool { return len(args[0]) == len(word) && bytes.EqualFold(args[0], []byte(word)) }
	return is("post") || is("host:")
}

// endReply must follow the reply that starts at an offset. It drops the reply if CLIENT REPLY has turned replies off.
func (s *session) endReply(from int) {
	if s.silent != replies {
		s.Out = s.Out[:from]
	}
	if s.tracker != nil {
		s.noteReply()
	}
	switch s.silent {
	case skipThis:
		s.silent = replies
	case skipNext:
		s.silent = skipThis
	}
}
