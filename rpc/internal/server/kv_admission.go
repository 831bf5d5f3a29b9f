package server

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/wire"
)

const (
	// unaryCost is the work of gRPC for an RPC of its own.
	unaryCost = 4 * load.Write
	// maxShedTimeout limits the timers of the RPCs that shed refuses, because gRPC keeps each until its deadline.
	maxShedTimeout = 5 * time.Second
)

// admittedMethods are the RPCs that use executeUnary.
var admittedMethods = map[string]bool{
	chordv1.KVService_Get_FullMethodName:    true,
	chordv1.KVService_Put_FullMethodName:    true,
	chordv1.KVService_Change_FullMethodName: true,
	chordv1.KVService_Delete_FullMethodName: true,
}

// executeUnary is execute for the operation of a unary RPC.
func (s *Server) executeUnary(ctx context.Context, op node.Op, direct bool) (node.Result, error) {
	by := s.gate.Caller(ctx)
	if gate.IsClient(by) {
		ticket, err := s.awaitTurn(ctx, unaryCost+costOf(&op))
		if err != nil {
			return node.Result{}, err
		}
		defer ticket.Release()
	}
	return s.execute(ctx, by, op, nil, direct)
}

// awaitTurn waits until a unary RPC is admitted.
func (s *Server) awaitTurn(ctx context.Context, cost load.Cost) (load.Ticket, error) {
	left, client := s.timeout(ctx, 0), &callerOf(ctx).admission
	client.SetTolerance(load.RPCTolerance(left))
	client = client.Lane(cost)
	if ticket, ok := client.TryAcquire(cost); ok {
		return ticket, nil
	}
	if s.refusesRPC(client, left) {
		s.admission.NoteRefused(1)
		return load.Ticket{}, wire.ErrOverloaded
	}
	ticket, err := client.Await(ctx, cost, cost, load.ForOperation(time.Now(), left))
	if errors.Is(err, load.ErrOverloaded) {
		err = wire.ErrOverloaded
	}
	return ticket, err
}

// refusesRPC reports whether a client's unary RPC must be refused without waiting.
func (s *Server) refusesRPC(client *load.Client, timeout time.Duration) bool {
	return client.RefusesRPC(timeout, s.opts.MaxLoad, int(s.accounts.load.unary.Load()))
}

// overloadedStatus is encoded only once, because a server may have to send it several times for each RPC that it serves.
var overloadedStatus = wire.OwnStatus(wire.ErrOverloaded)

// shed refuses an RPC that awaitTurn would refuse, as soon as its headers have arrived. A later refusal costs a goroutine
// and a copy of the value, and a flood of them would leave no CPU time for the admitted RPCs.
func (s *Server) shed(ctx context.Context, method string) error {
	deadline, timed := ctx.Deadline()
	if !admittedMethods[method] || timed && time.Until(deadline) > maxShedTimeout {
		return nil
	}
	if !s.refusesRPC(&ctx.Value(callerKey{}).(*caller).admission, s.timeout(ctx, 0)) {
		return nil
	}
	s.admission.NoteRefused(1)
	s.count.Request(method, status.Code(overloadedStatus))
	return overloadedStatus
}

// admittedCalls is the room that some calls of a stream share. It is nil for the calls of another server.
type admittedCalls struct {
	ticket  load.Ticket
	pending atomic.Int32
}

// end declares that so many calls have their results. They hold no room while the client is slow to read them.
func (a *admittedCalls) end(calls int) {
	if a == nil || calls == 0 {
		return
	}
	pending := a.pending.Add(int32(-calls))
	if pending == 0 {
		a.ticket.Release()
	}
}

// callQueue holds the calls of a client's stream that wait for admission, and its window limits their number. The
// server keeps reading the stream, because it could not tell how long a call had waited in the socket.
type callQueue struct {
	*opStream
	admission load.Client

	mu sync.Mutex
	// Retries do not queue behind the first attempts, because a refusal would leave their outcomes unknown. Each lane has
	// its own goroutine, so neither delays the refusals of the other.
	firsts, retries lane

	starting sync.Mutex // an opStream starts calls on one goroutine at a time
}

type lane struct {
	waiting  []waitingCalls // oldest first
	draining bool           // a goroutine runs drain, and only that one may start the lane's calls
}

// waitingCalls is a part of a message, to which it holds a reference.
type waitingCalls struct {
	message *opMessage
	calls   []*wire.OpCall
	entered entry
	arrived time.Time
}

// add is callStream.start for a client.
func (q *callQueue) add(m *opMessage, calls []*wire.OpCall, entered entry) {
	now := time.Now()
	q.mu.Lock()
	if !q.firsts.draining {
		if ticket, ok := q.laneOf(calls).TryAcquire(costOfCalls(calls)); ok {
			q.mu.Unlock()
			q.startAdmitted(waitingCalls{m, calls, entered, now}, ticket)
			return
		}
	}
	var invalid []opAnswer // such as the client's pings, which must not wait
	var firsts, retries []*wire.OpCall
	for _, call := range calls {
		switch {
		case call.Err != nil:
			invalid = append(invalid, entered.answerOp(call, wire.Failed(call.Err)))
		case call.Op.Retry:
			retries = append(retries, call)
		default:
			firsts = append(firsts, call)
		}
	}
	q.enqueue(&q.firsts, waitingCalls{m, firsts, entered, now})
	q.enqueue(&q.retries, waitingCalls{m, retries, entered, now})
	q.mu.Unlock()
	q.replies.post(invalid...)
}

// laneOf returns the client for calls that start together. A large value has a message of its own.
func (q *callQueue) laneOf(calls []*wire.OpCall) *load.Client {
	return q.admission.Lane(costOf(&calls[0].Op))
}

// enqueue adds calls to a lane. The caller holds mu.
func (q *callQueue) enqueue(l *lane, w waitingCalls) {
	if len(w.calls) == 0 {
		return
	}
	w.message.retain()
	l.waiting = append(l.waiting, w)
	if !l.draining {
		l.draining = true
		go q.drain(l)
	}
}

func (q *callQueue) startAdmitted(w waitingCalls, ticket load.Ticket) {
	room := &admittedCalls{ticket: ticket}
	room.pending.Store(int32(len(w.calls)))
	q.starting.Lock()
	defer q.starting.Unlock()
	q.startAt(w.arrived, w.message, w.calls, w.entered, room)
}

// drain starts or refuses the calls of a lane, until none is left.
func (q *callQueue) drain(l *lane) {
	for {
		q.mu.Lock()
		messages := l.waiting
		l.waiting, l.draining = nil, len(messages) > 0
		q.mu.Unlock()
		if len(messages) == 0 {
			return
		}
		for _, w := range messages {
			for len(w.calls) > 0 {
				w.calls = w.calls[q.admitSome(w):]
			}
			w.message.release()
		}
	}
}

// admitSome starts or refuses the first calls, and returns their number.
func (q *callQueue) admitSome(w waitingCalls) (n int) {
	scarce := q.s.accounts.load.scarce() && !w.calls[0].Op.Retry
	patience := func(i int) load.Patience {
		return load.ForCall(w.arrived, q.s.timeout(q.ctx, w.calls[i].Timeout), scarce)
	}
	for now := time.Now(); n < len(w.calls) && q.admission.TooLate(patience(n), now); {
		n++
	}
	if n > 0 {
		q.s.admission.NoteRefused(n)
		q.refuse(w.calls[:n], w.entered)
		return n
	}
	ticket, err := q.laneOf(w.calls).Await(q.ctx, costOfCalls(w.calls[:1]), costOfCalls(w.calls), patience(0))
	if err != nil {
		q.refuse(w.calls[:1], w.entered)
		return 1
	}
	now, room := time.Now(), ticket.Room()-costOfCalls(w.calls[:1])
	for n = 1; n < len(w.calls) && !q.admission.TooLate(patience(n), now); n++ {
		room -= costOf(&w.calls[n].Op)
		if room < 0 {
			break
		}
	}
	w.calls = w.calls[:n]
	q.startAdmitted(w, ticket)
	return n
}

func (q *callQueue) refuse(calls []*wire.OpCall, entered entry) {
	replies, refusal := make([]opAnswer, len(calls)), wire.Failed(wire.ErrOverloaded)
	for i, call := range calls {
		replies[i] = entered.answerOp(call, refusal)
	}
	q.replies.post(replies...)
}

func costOfCalls(calls []*wire.OpCall) (cost load.Cost) {
	for _, call := range calls {
		cost += costOf(&call.Op)
	}
	return cost
}

// costOf estimates the work of an operation.
func costOf(op *node.Op) load.Cost {
	switch op.Kind {
	case node.OpGet:
		return load.Read
	case node.OpTxn, node.OpProgram:
		return load.Program + load.Bytes(len(op.Value))
	}
	return load.Write + load.Bytes(len(op.Value))
}
