package sim

import (
	"time"

	"github.com/chordkv/chord/internal/reach"
)

// probe is a call of reach.Network.Probe or Check. Its messages count as those of MethodHello.
type probe struct {
	from, to    *Host
	via         []*Host // the bridges; only the last one opens a new connection
	incarnation uint32  // of from
	checkOnly   bool
	finish      func(reach.Answer)
}

// Probe implements reach.Network.
func (t *routes) Probe(addr, via string, timeout time.Duration, done func(reach.Answer)) {
	t.send(&probe{to: t.host(addr)}, via, timeout, done)
}

// Check implements reach.Network.
func (t *routes) Check(addr, via string, timeout time.Duration, done func(reach.Answer)) {
	t.send(&probe{to: t.host(addr), checkOnly: true}, via, timeout, done)
}

func (t *routes) send(p *probe, via string, timeout time.Duration, done func(reach.Answer)) {
	p.from, p.incarnation = t.h, t.h.incarnation
	t.pending++
	finished := false
	stop := hostRuntime{t.h}.AfterFunc(timeout, func() { p.finish(reach.NoAnswer) })
	p.finish = func(a reach.Answer) {
		if finished {
			return
		}
		finished = true
		stop()
		done(a)
		t.finished()
	}
	if via == "" {
		p.connect()
		return
	}
	t.h.Go(func() {
		// The request for a bridge is an ordinary call, which the bridge may hold or refuse.
		if t.h.ping(via) != nil {
			p.finish(reach.NoAnswer)
			return
		}
		path, _ := t.path(via)
		p.via = append(path, t.host(via))
		t.host(via).Go(p.bridge)
	})
}

// bridge runs at the last bridge, which pings the peer before it connects.
func (p *probe) bridge() {
	last := len(p.via) - 1
	h := p.via[last]
	answer := reach.NoAnswer
	if h.knows(p.to) {
		if table := h.routesTo(p.to).table; table.Bridges(p.to.addr) {
			table.Suspect(p.to.addr)
			if h.ping(p.to.addr) == nil {
				answer = reach.Accepts
			}
		}
	}
	if answer == reach.Accepts && !p.checkOnly {
		p.connect()
		return
	}
	p.respond(p.via[:last], h, answer)
}

// connect opens a new connection to the peer, which takes a round trip, and sends the probe.
func (p *probe) connect() {
	w := p.from.w
	at, ok := w.net.transmitVia(p.from, p.via, p.to, message{method: MethodHello, request: true, size: headerBytes})
	switch oneWay := at - w.now; {
	case p.via == nil && w.net.rejects(p.from, p.to):
		p.deliver(rejectDelay, reach.NoAnswer)
	case ok && p.to.state == running:
		w.schedule(p.to, StepTask, 3*oneWay, p.answer)
	case ok && p.to.state == exited:
		p.deliver(2*oneWay, reach.NoAnswer)
	}
}

// answer runs at the peer.
func (p *probe) answer() {
	a := reach.Accepts
	if t := p.to.routes; t != nil {
		a = t.table.AdmitProbe(p.from.addr)
	}
	p.respond(p.via, p.to, a)
}

// respond sends the probe's answer from the host h back through the bridges via.
func (p *probe) respond(via []*Host, h *Host, a reach.Answer) {
	w := h.w
	if at, ok := w.net.transmitVia(p.from, via, h, message{method: MethodHello, size: headerBytes}); ok {
		p.deliver(at-w.now, a)
	}
}

func (p *probe) deliver(after time.Duration, a reach.Answer) {
	if p.from.incarnation == p.incarnation {
		hostRuntime{p.from}.AfterFunc(after, func() { p.finish(a) })
	}
}
