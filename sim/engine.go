package sim

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"
)

// Run advances the virtual clock to the given time, and executes all steps that are due by then. If the world fails,
// Run returns the error that was passed to Fail, or a *PanicError. A failed world executes no more steps.
func (w *World) Run(until time.Duration) error {
	w.loop(until, nil)
	if w.err == nil {
		w.now = max(w.now, until)
	}
	return w.err
}

// RunFor runs the world for the virtual duration d.
func (w *World) RunFor(d time.Duration) error { return w.Run(w.now + d) }

// Exec starts the function f as a task inside the simulation, as [World.Go] does, and runs the simulation until the
// function returns. Call Exec from outside the simulation, not from a task. Exec returns the same errors as Run. It
// also returns an error on deadlock, that is, if the task is blocked and no pending event could wake it.
func (w *World) Exec(f func()) error {
	ended := false
	w.Go(func() {
		f()
		ended = true
	})
	w.loop(forever, func() bool { return ended })
	if w.err == nil && !ended {
		return errors.New("sim: Exec: the task is blocked, and no pending event can wake it")
	}
	return w.err
}

// Fail stops the world permanently after the current step, and makes Run return err. Only the first error is kept.
func (w *World) Fail(err error) {
	if w.err == nil {
		w.err = err
	}
}

// A world fails after this many steps at one instant, because it would otherwise hang and could not be interrupted. The
// limit grows with the hosts, since all of them may act at once.
const (
	maxSimultaneous        = 1_000_000
	maxSimultaneousPerHost = 1000
)

// loop executes the steps that are due up to a virtual time. It stops early once enough, if not nil, returns true.
func (w *World) loop(until time.Duration, enough func() bool) {
	if w.busy {
		panic("sim: a task must not call the methods that run the simulation, such as World.Run")
	}
	w.busy = true
	defer func() {
		w.busy = false
		if c := w.serving; c != nil { // its handler panicked
			w.serving = nil
			where := fmt.Sprintf("the handler of %v at %s, called by %s", c.method, hostName(int(c.to)), hostName(int(c.from)))
			w.Fail(&PanicError{Value: recover(), At: w.now, Where: where, Stack: debug.Stack()})
		}
	}()
	simultaneous := 0 // steps since virtual time last advanced
	for w.err == nil && w.queue.len() > 0 && (enough == nil || !enough()) {
		first := 0
		if w.options.Choose != nil {
			first = w.choose(until)
		}
		if first < 0 || w.queue.heap[first].at > until {
			return
		}
		e := w.queue.remove(first)
		if e.at > w.now {
			w.now, simultaneous = e.at, 0
		}
		w.step(e)
		simultaneous++
		if simultaneous > maxSimultaneous+maxSimultaneousPerHost*len(w.hosts) {
			w.Fail(fmt.Errorf("sim: livelock at %v: %d steps have run without time passing, the last at %s",
				w.now, simultaneous, hostName(int(e.host))))
		}
	}
}

// step executes an event, unless it is void.
func (w *World) step(e event) {
	var h *Host
	if e.host != Harness {
		if h = w.hosts[e.host]; h.paused {
			h.hold(e)
			return
		}
	}
	s := Step{Seq: e.order >> 8, At: w.now, Kind: e.kind(), From: int(e.host), To: int(e.host)}
	switch s.Kind {
	case StepRequest:
		c := w.calls.all[e.ref]
		s.Method, s.From = c.method, int(c.from)
		w.count(s)
		w.arrive(h, c)
	case StepResponse, StepTimeout:
		c := w.calls.all[e.ref]
		s.Method, s.From = c.method, int(c.to)
		if !w.conclude(c, s.Kind) {
			return
		}
		w.count(s)
		w.resume(c.caller)
	default:
		f, t, incarnation := w.tickets.take(e.ref)
		if f == nil && t == nil || h != nil && (h.state != running || h.incarnation != incarnation) {
			return
		}
		w.count(s)
		if t != nil {
			w.resume(t)
		} else {
			w.begin(h, f)
		}
	}
	if w.options.AfterStep != nil {
		w.options.AfterStep(s)
	}
}

func (w *World) count(s Step) {
	w.stats.Steps++
	w.sum.add(s)
}

// choose asks Options.Choose for the next event and returns its index in the heap, or -1 if no event is due by until.
func (w *World) choose(until time.Duration) int {
	for i := w.queue.len() - 1; i >= 0; i-- {
		if i < w.queue.len() && w.void(&w.queue.heap[i]) {
			w.step(w.queue.remove(i)) // or they would pile up
		}
	}
	c := &w.choice
	c.indexes, c.pending = c.indexes[:0], c.pending[:0]
	for i := range w.queue.heap {
		if e := &w.queue.heap[i]; e.at <= until && !w.void(e) { // a void one may have moved behind the loop above
			c.indexes = append(c.indexes, i)
		}
	}
	if len(c.indexes) == 0 {
		return -1
	}
	slices.SortFunc(c.indexes, func(i, j int) int {
		if w.queue.heap[i].before(&w.queue.heap[j]) {
			return -1
		}
		return +1
	})
	for _, index := range c.indexes {
		c.pending = append(c.pending, w.describe(&w.queue.heap[index]))
	}
	return c.indexes[w.options.Choose(c.pending)]
}

// choice is what choose works with, kept from one step to the next.
type choice struct {
	indexes []int // in the queue's heap
	pending []Step
}

// void reports whether an event will do nothing.
func (w *World) void(e *event) bool {
	switch e.kind() {
	case StepRequest:
		return false
	case StepResponse, StepTimeout:
		return !w.calls.all[e.ref].open
	}
	s := &w.tickets.all[e.ref]
	if s.f == nil && s.task == nil {
		return true
	}
	return e.host != Harness && (w.hosts[e.host].state != running || w.hosts[e.host].incarnation != s.incarnation)
}

// describe returns the step that an event is.
func (w *World) describe(e *event) Step {
	s := Step{Seq: e.order >> 8, At: max(e.at, w.now), Kind: e.kind(), From: int(e.host), To: int(e.host)}
	switch s.Kind {
	case StepRequest:
		c := w.calls.all[e.ref]
		s.Method, s.From = c.method, int(c.from)
	case StepResponse, StepTimeout:
		c := w.calls.all[e.ref]
		s.Method, s.From = c.method, int(c.to)
	}
	return s
}
