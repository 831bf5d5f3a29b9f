package upgrade

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/redo"
)

const (
	// recountPerServer lengthens the time between two surveys of a large ring that delay the same step.
	recountPerServer = 100 * time.Millisecond
	// drainPause precedes each search of the store. It lets the writes finish that began in the newer format.
	drainPause = time.Second
)

var _ contract.Upgrade = (*Tracker)(nil)

// Step implements dataformat.Switch.
func (t *Tracker) Step() dataformat.Step { return dataformat.Step(t.step.Load()) }

// Format returns the data format that this server may write. It never blocks.
func (t *Tracker) Format() int { return t.Step().Format() }

// Limits implements dataformat.SizeSwitch.
func (t *Tracker) Limits() dataformat.Limits { return t.limits }

// Drained implements dataformat.Switch.
func (t *Tracker) Drained() bool {
	step := t.step.Load()
	return step > 0 && t.drained.Load() == step
}

// Adopt implements dataformat.Switch.
func (t *Tracker) Adopt(step dataformat.Step) error {
	if step <= t.Step() {
		return nil
	}
	t.saving.Lock()
	defer t.saving.Unlock()
	return t.raise(step)
}

// raise is Adopt for a caller that holds t.saving.
func (t *Tracker) raise(step dataformat.Step) error {
	if step <= t.Step() {
		return nil
	}
	if err := t.ring.Stepped(step); err != nil {
		return err
	}
	t.step.Store(uint64(step))
	pace.Wake(t.wake)
	pace.Wake(t.stepped)
	return nil
}

// Request implements dataformat.Switch.
func (t *Tracker) Request(format int) error {
	if format == redo.Format {
		if err := t.hold(context.Background()); err != nil {
			return err
		}
	}
	step := t.Step()
	next := step
	for newer := redo.Format; newer <= format; newer++ {
		switch next.StageOf(newer) {
		case dataformat.Held:
			next = next.NextOf(newer, dataformat.Waiting)
		case dataformat.Stopping, dataformat.Draining: // records of that format may remain, so old servers must stay out
			next = next.NextOf(newer, dataformat.Fencing)
		}
	}
	if format == dataformat.Current {
		return t.Adopt(next)
	}
	switch stage := step.StageOf(format + 1); {
	case step.Required() > format+1:
		return fmt.Errorf("the ring must return to data format %d first; use the chord command of the servers' build", format+1)
	case stage == dataformat.Waiting && format == dataformat.Oldest: // the stages of the way back would lock out the old servers
		return fmt.Errorf("the ring has not switched to data format %d, because not all of its servers are known to support that format", format+1)
	case stage == dataformat.Fencing, stage == dataformat.Active:
		next = next.NextOf(format+1, dataformat.Stopping)
	}
	return t.Adopt(next)
}

// refusal holds the arguments of Refuse.
type refusal struct {
	step   dataformat.Step
	reason string
}

// Refuse implements dataformat.SizeSwitch.
func (t *Tracker) Refuse(step dataformat.Step, reason string) {
	if t.Step() < step.Next(dataformat.Stopping) {
		t.refusal.Store(&refusal{step, reason})
	}
}

// Refusal implements dataformat.SizeSwitch.
func (t *Tracker) Refusal() string {
	if r := t.refusal.Load(); r != nil && t.Step() < r.step.Next(dataformat.Stopping) {
		return r.reason
	}
	return ""
}

// Laggards implements dataformat.Switch.
func (t *Tracker) Laggards() []string {
	step := t.Step()
	if step.Stable() {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var addrs []string
	for addr, p := range t.peers {
		if (p.counted || p.olderMember) && p.delays(step) {
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	return addrs
}

// delays reports whether the ring must wait for the server before it leaves the given step.
func (p *peer) delays(step dataformat.Step) bool {
	switch {
	case !p.silent.IsZero():
		return !p.gone()
	case step.Stage() == dataformat.Waiting:
		return p.format < step.Newer()
	case step.Stage() == dataformat.Draining && p.step == step:
		return !p.drained
	}
	return p.step < step
}

// advance takes all steps for which the ring is ready.
func (t *Tracker) advance(ctx context.Context) {
	// Bound: each round takes a step, and at most four consecutive stages are not stable.
	for {
		step := t.Step()
		if t.mustHold(step) {
			_ = t.hold(ctx) // the next check tries again, and this server starts no switch meanwhile
			return
		}
		if !t.mayLeave(step) {
			return
		}
		members, ready := t.count(ctx, step)
		if t.Step() != step { // a handshake has brought a later step, to which the count does not apply
			continue
		}
		if !ready {
			return
		}
		if err := t.Adopt(step.Next(step.Stage() + 1)); err != nil { // Ring.Stepped has logged it
			return
		}
		if t.Step().Stable() {
			t.greet(ctx, members) // a handshake carries the step
		}
	}
}

// mayLeave reports whether this server is ready for the next step, and is responsible for taking it.
func (t *Tracker) mayLeave(step dataformat.Step) bool {
	switch stage := step.Stage(); {
	case step.Stable(), step.StageOf(redo.Format) == dataformat.Waiting && !t.Complete(), stage == dataformat.Draining && !t.Drained():
		return false
	}
	return t.ring.Surveys()
}

// count reports whether all other servers are ready to leave a step, and returns their addresses. That takes a
// handshake with each server. While servers are known to lag, count usually asks only a few of those instead.
func (t *Tracker) count(ctx context.Context, step dataformat.Step) (members []string, ready bool) {
	laggards := t.Laggards()
	if step == t.countedStep && time.Now().Before(t.recountAt) {
		rand.Shuffle(len(laggards), func(i, j int) { laggards[i], laggards[j] = laggards[j], laggards[i] })
		t.greet(ctx, laggards[:min(len(laggards), maxRetries)])
		if laggards = t.Laggards(); len(laggards) > 0 {
			return nil, false
		}
	}
	members, err := t.ring.Members(ctx)
	if err != nil {
		return nil, false
	}
	t.mu.Lock()
	for _, p := range t.peers {
		p.counted = false
	}
	for _, addr := range members {
		t.at(addr).counted = true
	}
	t.mu.Unlock()
	t.greet(ctx, slices.Compact(slices.Sorted(slices.Values(append(laggards, members...)))))
	t.countedStep, t.recountAt = step, time.Now().Add(surveyInterval+time.Duration(len(members))*recountPerServer)
	return members, ctx.Err() == nil && len(t.Laggards()) == 0
}

// drain removes the records of the newer format from the store whenever the ring switches back, until ctx ends. For
// format 8 that includes the stage Held, for a server that was down during the stage Draining. Records of format 9
// cannot be converted, and canceling the switch that late would lock out the servers that are already downgraded.
func (t *Tracker) drain(ctx context.Context) {
	for ctx.Err() == nil {
		var due <-chan time.Time
		step := t.Step()
		converts := step.Stage() == dataformat.Held && step.Newer() == redo.Format
		if (step.Stage() == dataformat.Draining || converts) && !t.Drained() {
			due = time.After(drainPause)
		}
		select {
		case <-due:
			clean, reason := t.ring.Drain(ctx, step.Newer())
			if reason != "" {
				t.cancel(ctx, step, reason)
			} else if clean {
				t.drained.Store(uint64(step))
				pace.Wake(t.wake)
			}
		case <-t.stepped:
		case <-ctx.Done():
		}
	}
}

// cancel ends a switch back in the stage Draining. The operator may be watching any server, so a handshake first
// carries the reason to all of them.
func (t *Tracker) cancel(ctx context.Context, step dataformat.Step, reason string) {
	t.Refuse(step, reason)
	members, err := t.ring.Members(ctx)
	if err != nil { // the next search finds the reason again
		return
	}
	t.exchangeSteps(ctx, members)
	if t.Step() == step {
		_ = t.Adopt(step.Next(dataformat.Fencing)) // Ring.Stepped logs a failure, and the search is then repeated
		t.exchangeSteps(ctx, members)
	}
}
