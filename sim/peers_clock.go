package sim

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
)

// keepTime returns the Runtime of a peer that compares its clock with those of the others, as chordd's peers do. Other
// simulated servers use their host's clock as it is. The caller must pass the new server to start.
func (h *Host) keepTime(rt hostRuntime) (k *node.Timekeeper, start func(*node.Process)) {
	const interval, suspicion, step = time.Minute, time.Second, 250 * time.Millisecond
	asked := false
	k = node.NewTimekeeper(rt, h.w.options.Config.MaxClockAhead, func() { asked = true })
	return k, func(p *node.Process) {
		server, ctx := p.Internal(contract.InModule{}), context.Background()
		server.DoubtClock()
		h.Go(func() {
			// Bound: the task ends with the server.
			for {
				wait := interval
				answered := server.SettleClock(h.joiner().Greet(ctx, p.Known()))
				if !answered && server.Copy().Offline() {
					server.AssumeSleep()
				}
				if _, agreed := k.Agreed(); !answered || !agreed || k.Off() != 0 {
					wait = suspicion
				}
				for asked = false; wait > 0 && !asked; wait -= step {
					_ = rt.Sleep(ctx, step) // The context never ends.
					k.Now()                 // notices a jump
				}
			}
		})
	}
}
