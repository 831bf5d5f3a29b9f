package sim

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
)

// keepTime returns the Runtime of a peer that compares its clock with those of the others, as chordd's peers do. Other
// simulated servers use their host's clock as it is. The caller must pass the new server to start.
func (h *Host) keepTime(rt hostRuntime) (k *node.Timekeeper, start func(*node.Process)) {
	const interval, suspicion, step = time.Minute, time.Second, 250 * time.Millisecond
	if h.w.clocks == nil {
		h.w.clocks = newPeerClocks(h.w)
	}
	h.w.clocks.observe(h)
	asked := false
	k = node.NewTimekeeper(rt, h.w.options.Config.MaxClockAhead, func() { asked = true })
	return k, func(p *node.Process) {
		server, ctx := p.Internal(contract.InModule{}), context.Background()
		server.DoubtClock()
		h.Go(func() {
			// Bound: the task ends with the server.
			for {
				h.w.clocks.observe(nil)
				wait, began := interval, h.w.now
				greetings := h.joiner().Greet(ctx, p.Known())
				answered := server.SettleClock(greetings)
				if !answered && server.Copy().Offline() {
					server.AssumeSleep()
				}
				_, agreed := k.Agreed()
				if !answered || !agreed || k.Off() != 0 {
					wait = suspicion
				}
				met := agreed && slices.ContainsFunc(greetings, func(g node.Greeting) bool { return g.Err == nil && g.Process != h.Identity() })
				asked = false
				for waited := step; waited <= wait && !asked; waited += step {
					_ = rt.Sleep(ctx, step) // The context never ends.
					k.Now()                 // notices a jump
					if h.w.clocks.observe(nil); met && waited == 2*step {
						h.w.clocks.met(h, began)
					}
				}
			}
		})
	}
}
