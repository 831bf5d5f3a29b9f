package host

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// timekeeper is a node.Timekeeper with its requests for a comparison.
type timekeeper struct {
	*node.Timekeeper
	most  time.Duration // how far two clocks may differ
	asked chan struct{} // has an element when the clock is to be compared soon
}

func newTimekeeper(machine node.Steadier, most time.Duration) timekeeper {
	asked := make(chan struct{}, 1)
	return timekeeper{most: most, asked: asked, Timekeeper: node.NewTimekeeper(machine, most, func() { pace.Wake(asked) })}
}

// clockWatch has the clock of the machine compared with those of other processes, now and then and as soon as it has
// jumped. The process goes by the time that most of them have.
type clockWatch struct {
	timekeeper
	peerToPeer  bool
	workOffline bool
	self        node.Identity
	core        *node.Process
	peers       *rpc.Peers
	member      *member
	log         zerolog.Logger
	throttle    telemetry.Throttle

	compared atomic.Bool // the clock has been compared with those of other processes, if there are any
	isolated atomic.Bool // nobody has answered in the last round of run
}

const (
	clockInterval  = time.Minute // between two comparisons that find nothing
	clockSuspicion = time.Second // between two when something is wrong, or nobody has answered yet
	clockPeers     = 4           // processes that are asked
)

// greeted compares the clock with those of processes that have introduced themselves, unless it is known to be right.
func (w *clockWatch) greeted(answers []node.Greeting) {
	if _, checked := w.Agreed(); !w.compared.Load() || w.Err() != nil || w.peerToPeer && !checked {
		w.compareWith(answers) // before the process can give a version
	}
}

// run compares the clock, until ctx ends.
func (w *clockWatch) run(ctx context.Context) {
	if w.peerToPeer { // A peer that is a ring by itself need not wait for those that have left.
		w.compareWith(nil)
	}
	for {
		answered := w.compare(ctx, w.core.Known())
		w.isolated.Store(!answered)
		wait, asked := clockInterval, w.asked
		if ok := w.report(answered); !ok {
			wait = clockSuspicion
		}
		if !answered { // however often that is asked for
			wait, asked = clockSuspicion, nil
		}
		select {
		case <-time.After(wait):
		case <-asked:
		case <-ctx.Done():
			return
		}
	}
}

// report returns true if the server uses the machine's clock, and otherwise logs why not. A sleep stops the monotonic
// clock, and so looks like a jump of the wall clock. The clock is therefore called wrong only if other servers have
// answered since its last jump.
func (w *clockWatch) report(answered bool) (ok bool) {
	err, off := w.Err(), w.Off().Round(time.Millisecond)
	_, checked := w.Agreed()
	switch {
	case err == nil && off == 0:
		return checked
	case err != nil:
		w.throttle.Do("clock", func() {
			w.log.Error().Err(err).Msg("rejecting writes because the servers' clocks disagree; synchronize this machine and its peers with NTP")
		})
	case answered && checked && w.peerToPeer:
		w.throttle.Do("clock", func() {
			w.log.Warn().Stringer("ahead", off).Msg("this machine's clock differs from the ring's time, which the peer uses instead; synchronize all clocks with NTP")
		})
	case answered && checked:
		w.throttle.Do("clock", func() {
			w.log.Error().Stringer("ahead", off).Msg("this machine's clock is wrong, so the server is using its peers' time; synchronize the clock with NTP")
		})
	case !checked && off > 0:
		text := "the clock has jumped ahead, as it does after a sleep; writes resume when another server has confirmed the time"
		if w.workOffline {
			text += ", or when this peer works offline"
		}
		w.throttle.Do("jump", func() { w.log.Info().Stringer("by", off).Msg(text) })
	}
	return false
}

// acceptJump makes a peer that works offline follow its clock after a jump ahead, unless another server can check it. Most
// such jumps are sleeps, and writes that were dated before the sleep would lose against older ones of other peers.
func (w *clockWatch) acceptJump() {
	if w.core.Ready() && !w.isolated.Load() {
		return
	}
	by := w.Off().Round(time.Millisecond)
	if jumped := w.core.Internal(contract.InModule{}).AssumeSleep(); jumped {
		w.log.Info().Stringer("by", by).Msg("the clock has jumped ahead, as it does after a sleep; no other server can confirm the time, so offline writes use this machine's")
	}
}

// compare asks some of the processes at the addresses for their time, and reports whether that was of use.
func (w *clockWatch) compare(ctx context.Context, addrs []string) bool {
	connected := w.peers.Connected
	if w.Err() != nil {
		connected = func(string) bool { return false } // others than last time, who may agree
	}
	return w.compareWith(w.member.Greet(ctx, clocksToAsk(addrs, connected)))
}

// clocksToAsk chooses at random, but first among those that are connected: connections that nobody else needs, each
// made anew every minute, would be a tenth of what an idle process costs.
func clocksToAsk(addrs []string, connected func(addr string) bool) []string {
	chosen := slices.Clone(addrs)
	rand.Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
	first := 0
	for i, addr := range chosen {
		if connected(addr) {
			chosen[first], chosen[i] = addr, chosen[first]
			first++
		}
	}
	return chosen[:min(clockPeers, len(chosen))]
}

// compareWith compares the clock with those of others, and reports whether any has answered. If not, the time stays
// what it was found to be last, unless nobody else keeps any records: those that are known still have left the ring.
func (w *clockWatch) compareWith(others []node.Greeting) bool {
	if w.peerToPeer {
		answered := w.core.Internal(contract.InModule{}).SettleClock(others)
		w.compared.CompareAndSwap(false, answered)
		return answered
	}
	var ahead []time.Duration
	for _, g := range others {
		if g.Err == nil && g.Process.Process != w.self.Process {
			ahead = append(ahead, contract.ClockOffset(g.Ahead, g.Took, w.most))
		}
	}
	if len(ahead) == 0 && len(others) > 0 && !w.core.Alone() {
		return false
	}
	w.Compare(ahead)
	w.compared.Store(true)
	return true
}
