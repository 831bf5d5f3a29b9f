package sim

import (
	"time"

	"github.com/chordkv/chord/internal/reach"
)

// routing is the part of a call that concerns its route.
type routing struct {
	via       []*Host       // the bridges, from the caller to the receiver
	peerRun   uint32        // the incarnation of the receiver when the call was sent
	stalled   bool          // a network fault or a crash has dropped the request or the response
	rejected  bool          // a firewall has answered instead of the receiver
	watched   bool          // the caller's table has been told of the call, or is about to be
	stopTimer func()        // if not nil, cancels the timer that tells the table, or that ends a drain
	held      time.Duration // how long the receiver has held the request
	aborted   error         // why the caller has stopped waiting before the deadline
}

func (r *routing) cancelTimer() {
	if r.stopTimer != nil {
		r.stopTimer()
	}
}

// watchAfter is how long a handler may take before the caller starts to count silence. It is a reach.Table's shortest
// step, and spares the table the many calls that it would not act on.
const watchAfter = 50 * time.Millisecond

// route chooses the route of a call that is about to be sent. It returns false if the call must fail at once.
func (w *World) route(c *call) bool {
	from, to := w.hosts[c.from], w.hosts[c.to]
	c.routing = routing{peerRun: to.incarnation}
	t := from.routes
	if t == nil || t.table.Route(to.addr).State == reach.Direct {
		if from.slowness() > 1 || to.slowness() > 1 {
			w.watch(c, watchAfter)
		}
		return true
	}
	w.watch(c, 0) // also if it fails, because the table probes the peers that are needed
	var usable bool
	c.via, usable = t.path(to.addr)
	return usable
}

// path returns the bridges that connections to the server at addr cross, and whether all of them can be called.
func (t *routes) path(addr string) (via []*Host, usable bool) {
	route := t.table.Route(addr)
	if route.State != reach.Bridged {
		return nil, route.State.Usable()
	}
	via, usable = t.path(route.Via)
	return append(via, t.host(route.Via)), usable
}

// watch tells the caller's table of a call, unless the call has ended after the delay.
func (w *World) watch(c *call, delay time.Duration) {
	if c.watched || !c.open || c.from == c.to || w.options.Config.PlainMaintenance {
		return
	}
	from, to := w.hosts[c.from], w.hosts[c.to]
	c.watched = true
	ref := w.schedule(from, StepTimer, delay, func() { from.routesTo(to).table.Call(to.addr) })
	if delay > 0 {
		c.stopTimer = w.stopper(ref)
	}
}

// stall handles a call whose request or response has been dropped.
func (w *World) stall(c *call) {
	c.stalled = w.net.cut || w.hosts[c.to].state == down || c.via != nil // and not by random loss alone
	w.watch(c, 0)
	w.expire(c)
}

// retransmit repeats the dropped messages of a host's calls to a peer that has just responded. A connection delivers
// its messages in order, so a fault that is too short for a verdict delays calls, but does not lose them.
func (w *World) retransmit(from, peer *Host) {
	for _, c := range from.callsTo(peer) {
		if !c.stalled {
			continue
		}
		c.stalled = false
		switch {
		case c.peerRun != peer.incarnation:
			w.abort(c, errReset)
		case c.executed:
			w.reply(c)
		default:
			w.send(c)
		}
	}
}

// abort ends the wait for a call. Its request may still be executed.
func (w *World) abort(c *call, why error) {
	c.aborted = why
	c.pending++
	w.queue.add(w.now, StepResponse, c.from, c.ref)
}

// repeatable reports whether a call is sent again when its route changes.
func (m Method) repeatable() bool {
	return m != MethodDo && m != MethodApply && m != MethodFetch
}

// resend repeats an aborted call by the new route.
func (w *World) resend(c *call) {
	again := w.calls.add()
	*again = call{
		ref: again.ref, method: c.method, from: c.from, to: c.to, caller: c.caller, deadline: c.deadline,
		open: true, lookup: c.lookup, request: c.request,
	}
	defer w.done(again)
	_ = w.wait(again) // the error is part of the answer
	c.answer = again.answer
}

// received tells the caller's table how a call has ended.
func (w *World) received(c *call) {
	from, to := w.hosts[c.from], w.hosts[c.to]
	if c.from == c.to || w.options.Config.PlainMaintenance {
		return
	}
	switch c.answer.err {
	case errLate, errReset:
	case errRefused:
		via := ""
		if c.via != nil {
			via = c.via[len(c.via)-1].addr
		}
		from.routesTo(to).table.Failed(to.addr, via)
	case errNoWayBack:
		from.routesTo(to).table.Refused(to.addr)
	default:
		from.heardFrom(to)
	}
}

// heardFrom counts a response from a peer.
func (h *Host) heardFrom(peer *Host) {
	if h.routes == nil || h.routes.peers[peer.number] == nil {
		return
	}
	h.routes.peers[peer.number].received++
	h.routes.measure(peer)
	h.w.retransmit(h, peer)
}

// admission returns the decision of the host's table on a request from a peer; see reach.Table.AdmitHeld.
func (h *Host) admission(peer *Host, held time.Duration) (admitted bool, wait time.Duration) {
	if h.routes == nil {
		return true, 0
	}
	return h.routes.table.AdmitHeld(peer.addr, held)
}

// turnAway holds a request that has not been admitted for the given time, or refuses it if that time is 0.
func (w *World) turnAway(c *call, wait time.Duration) {
	switch {
	case wait > 0:
		c.held += wait
		c.pending++
		w.queue.add(w.now+wait, StepRequest, c.to, c.ref)
		w.expire(c)
	case !c.executed:
		c.executed = true
		c.answer.err = errNoWayBack
		w.reply(c)
	}
}

// transmitVia is Net.transmit for a message between a caller and a receiver that are connected through the bridges via.
func (n *Net) transmitVia(caller *Host, via []*Host, receiver *Host, m message) (arrival time.Duration, ok bool) {
	arrival, near := n.w.now, caller
	for i := range len(via) + 1 {
		far := receiver
		if i < len(via) {
			far = via[i]
		}
		from, to := near, far
		if !m.request {
			from, to = far, near
		}
		at, passed := n.transmit(from, to, m)
		if !passed {
			return 0, false
		}
		arrival, near = arrival+at-n.w.now, far
	}
	if !n.carries(caller, via, receiver, m.request) {
		n.w.stats.Cut++
		return 0, false
	}
	return arrival, true
}

// carries reports whether the path between a caller and a receiver is intact for a request, or else for a response.
func (n *Net) carries(caller *Host, via []*Host, receiver *Host, request bool) bool {
	switch {
	case len(via) > 0:
		return via[0].Running() && !via[0].paused && n.carries(caller, nil, via[0], request) && n.carries(via[0], via[1:], receiver, request)
	case !n.cut:
		return true
	case request:
		return n.carriesRequest(caller.number, receiver.number)
	}
	return n.reaches(receiver.number, caller.number)
}
