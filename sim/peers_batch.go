package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// This file implements the RPCs that carry a batch in one message. As on the real wire, they are not methods of their
// own: Exchange counts as an Apply or a Fetch, and DoAll counts as a Do.

var (
	_ node.Exchanger = hostPeers{}
	_ node.Gatherer  = hostPeers{}
)

// Exchange implements node.Exchanger.
func (p hostPeers) Exchange(ctx context.Context, to node.Member, parts []node.Part) []node.PartAnswer {
	p.h.sendHeld(MethodApply, to.Addr)
	return p.exchange(ctx, to, parts)
}

func (p hostPeers) exchange(ctx context.Context, to node.Member, parts []node.Part) []node.PartAnswer {
	method := MethodApply
	if len(parts[0].Wants) > 0 {
		method = MethodFetch
	}
	sent := make([]node.Part, len(parts))
	for i, part := range parts {
		sent[i] = node.Part{By: part.By, Records: slices.Clone(part.Records), Wants: slices.Clone(part.Wants)}
	}
	a, err := p.roundTrip(ctx, method, refOf(to), dataRequest{member: to, parts: sent})
	if err != nil {
		return slices.Repeat([]node.PartAnswer{{Err: err}}, len(parts))
	}
	return a.parts
}

// handleExchange executes the request of an Exchange.
func (h *Host) handleExchange(q *dataRequest) []node.PartAnswer {
	answers := h.process.Exchange(context.Background(), q.member, q.parts)
	if heeded := h.w.options.Heeded; heeded != nil {
		for i, part := range q.parts {
			if !part.By.IsZero() {
				heeded(h, part.By, part.Records, part.Wants, answers[i].Err)
			}
		}
	}
	return answers
}

// opBatch is the state of a DoAll. The owner responds to each operation as soon as it knows the outcome, so one request
// can have several responses, which the network delays and loses independently. The last one ends the call.
type opBatch struct {
	ops          []node.Op
	sent         []bool          // the owner has responded to the operation
	rememberedBy []*node.Process // the server that executes a copy of the operation even after its response, if any
	timeout      time.Duration   // that the caller had left when it sent the request
	copies       int             // of the request that have arrived
	stalled      []node.Answer   // dropped by a network fault; the connection delivers them before the last response

	// The remaining fields belong to the caller.
	incarnation uint32
	answer      func(i int, r node.Result, err error)
	answered    []bool
	left        int
	complete    func() // if not nil, called when no operation is left
}

// DoAll implements node.Gatherer.
func (p hostPeers) DoAll(ctx context.Context, to ring.Ref, ops []node.Op, answer func(i int, r node.Result, err error)) {
	p.h.sendHeld(MethodDo, to.Addr)
	p.doAll(ctx, to, slices.Clone(ops), answer)
}

// doAll sends operations to their owner, and waits for all outcomes. It keeps ops.
func (p hostPeers) doAll(ctx context.Context, to ring.Ref, ops []node.Op, answer func(i int, r node.Result, err error)) {
	b := &opBatch{
		ops: ops, sent: make([]bool, len(ops)), rememberedBy: make([]*node.Process, len(ops)),
		timeout:     deadlineOf(ctx, p.h.w) - p.h.w.now,
		incarnation: p.h.incarnation, answer: answer, answered: make([]bool, len(ops)), left: len(ops),
	}
	last, err := p.roundTrip(ctx, MethodDo, to, dataRequest{batch: b})
	if err == nil {
		b.receive(b.stalled)
	}
	b.receive(last.answers)
	if err == nil && b.left > 0 { // an earlier response was lost or overtaken
		_ = hostRuntime(p).Await(ctx, func(wake func()) { b.complete = wake })
		err = errLate
	}
	for i := range ops {
		b.receive([]node.Answer{{Index: i, Err: err}})
	}
}

// receive passes the first outcome of each operation to the caller.
func (b *opBatch) receive(answers []node.Answer) {
	for _, a := range answers {
		if b.answered[a.Index] {
			continue
		}
		b.answered[a.Index] = true
		b.answer(a.Index, a.Result, a.Err)
		if b.left--; b.left == 0 && b.complete != nil {
			b.complete()
		}
	}
}

// handleBatch executes the request of a DoAll, and returns the answers for the last response.
func (h *Host) handleBatch(c *call) (last []node.Answer) {
	b, caller, via := c.request.data.batch, h.w.hosts[c.from], c.via
	b.copies++
	var ops []node.Op
	var index []int
	for i, op := range b.ops {
		if !b.sent[i] || b.rememberedBy[i] == h.process {
			ops, index = append(ops, op), append(index, i)
		}
	}
	left := len(ops)
	if left == 0 {
		return nil
	}
	ctx, cancel := h.w.withTimeout(context.Background(), b.timeout)
	defer cancel()
	_ = hostRuntime{h}.Await(context.Background(), func(wake func()) { // the context never ends
		h.Go(func() {
			h.process.Submit(ctx, ops, func(answers []node.Answer) {
				var response []node.Answer
				for _, a := range answers {
					if a.Index = index[a.Index]; !b.sent[a.Index] {
						if b.sent[a.Index] = true; remembers(&b.ops[a.Index], a.Err) {
							b.rememberedBy[a.Index] = h.process
						} else if b.copies > 1 && outlivesRefusal(&b.ops[a.Index], a.Err) {
							a.Err = fmt.Errorf("%w: %w", node.ErrUnknown, a.Err)
						}
						response = append(response, a)
					}
				}
				switch left -= len(answers); {
				case left == 0 && b.copies == 1: // with two copies, either may end the call
					last = response
				case len(response) > 0 && h.Running():
					h.respondEarly(caller, via, b, response)
				}
				if left == 0 {
					wake()
				}
			})
		})
	})
	return last
}

// respondEarly sends a response that does not end its call.
func (h *Host) respondEarly(to *Host, via []*Host, b *opBatch, answers []node.Answer) {
	w, wired := h.w, 0
	if w.wires() {
		var err error
		if wired, err = w.wireAnswers(answers); err != nil {
			w.Fail(fmt.Errorf("convert the response of the %v RPC: %w", MethodDo, err))
		}
	}
	at, ok := w.net.transmitVia(to, via, h, message{method: MethodDo, size: headerBytes + answersSize(answers), wired: wired})
	if !w.net.carries(to, via, h, false) {
		b.stalled = append(b.stalled, answers...)
	}
	if !ok || to.incarnation != b.incarnation {
		return
	}
	w.schedule(to, StepTask, at-w.now, func() {
		if !w.net.carries(to, via, h, false) {
			w.stats.Cut++
			b.stalled = append(b.stalled, answers...)
			return
		}
		to.heardFrom(h)
		b.receive(answers)
	})
}

// A real connection never repeats a message, but a sender that has timed out retries while its first attempt may still
// be on the way. The network's duplicates stand for such attempts, and a request with a program gets them in both
// forms: a copy that follows the original, or an original that is late itself.

// hasProgram reports whether the call carries a program.
func (c *call) hasProgram() bool {
	d := c.request.data
	return d != nil && d.batch != nil && slices.ContainsFunc(d.batch.ops, func(op node.Op) bool { return op.Kind == node.OpProgram })
}

// lateness draws a delay between a millisecond and 16 seconds, so that messages arrive in every phase of a failover.
func (n *Net) lateness() time.Duration { return time.Millisecond << n.duplicated.IntN(15) }

// remembers reports whether the server that has given this answer must also reject a later copy of the operation. That
// is true if it has run a program. A server that has merely lacked a quorum, for example, has no record of the request.
func remembers(op *node.Op, err error) bool {
	return op.Kind == node.OpProgram && (err == nil || errors.Is(err, node.ErrUnknown) || errors.Is(err, node.ErrStoreFull))
}

// outlivesRefusal reports whether a second copy of the operation, which waits for its turn, can still take effect after
// the first has failed with err. A sender that has sent an operation twice knows that, and treats the outcome as
// unknown.
func outlivesRefusal(op *node.Op, err error) bool {
	if errors.Is(err, node.ErrStoreFull) && !op.Reads() {
		return true // an owner that expects to lack space rejects a write without recording its request
	}
	return err != nil && (op.Floor != 0 || op.Kind == node.OpTxn && !errors.Is(err, node.ErrCondition))
}
