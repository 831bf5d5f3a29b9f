package sim

import (
	"slices"
	"time"
)

// rejectDelay is how long a firewall takes to refuse a connection.
const rejectDelay = time.Millisecond

// reject puts hosts behind a firewall that refuses their connections to all other hosts, like the kill switch of a
// VPN. To these hosts, the other servers seem to have stopped. Calls in the opposite direction get no response.
func (r *runner) reject(f injection) func() {
	heal, open := r.partition(f), during(&r.w.net.firewalls, &firewall{inside: f.hosts}, func() {})
	return func() {
		open()
		heal()
	}
}

type firewall struct{ inside []*Host }

// rejects reports whether a firewall refuses the direct connections from one host to another.
func (n *Net) rejects(from, to *Host) bool {
	return slices.ContainsFunc(n.firewalls, func(f *firewall) bool {
		return slices.Contains(f.inside, from) && !slices.Contains(f.inside, to)
	})
}

// refuse ends a call that a firewall rejects.
func (w *World) refuse(c *call) {
	w.stats.Refused++
	c.executed, c.rejected, c.answer.err = true, true, errRefused
	c.pending++
	w.queue.add(w.now+rejectDelay, StepResponse, c.from, c.ref)
}
