package upgrade

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
)

const (
	// recountPerServer lengthens the time between two surveys of a large ring that delay the same step.
	recountPerServer = 100 * time.Millisecond
	// drainPause precedes each search of the store. It lets the writes finish that began in format 8.
	drainPause = time.Second
)

var _ dataformat.Switch = (*Tracker)(nil)

// Step implements dataformat.Switch.
func (t *Tracker) Step() dataformat.Step { return dataformat.Step(t.step.Load()) }

// Format returns the data format that this server may write. It never blocks.
func (t *Tracker) Format() int { return t.Step().Format() }

// Logs reports whether large collections may have logs. It never blocks.
func (t *Tracker) Logs() bool { return t.Format() == dataformat.Current }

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
	if step <= t.Step() {
		return nil
	}
	if err := t.ring.Stepped(step); err != nil {
		return err
	}
	t.step.Store(uint64(step))
	t.wakeUp()
	signal(t.stepped)
	return nil
}

// Request implements dataformat.Switch.
func (t *Tracker) Request(format int) error {
	step := t.Step()
	stage, back := step.Stage(), format == dataformat.Previous
	switch {
	case back && stage == dataformat.Waiting: // the stages of the way back would lock out the old servers
		return fmt.Errorf("the ring has not switched to data format %d, because not all of its servers are known to support that format", dataformat.Current)
	case back && stage < dataformat.Stopping:
		return t.Adopt(step.Next(dataformat.Stopping))
	case !back && stage == dataformat.Held:
		return t.Adopt(step.Next(dataformat.Waiting))
	case !back && stage >= dataformat.Stopping: // records of format 8 may remain, so old servers must stay out
		return t.Adopt(step.Next(dataformat.Fencing))
	}
	return nil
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
		return p.format < dataformat.Current
	case step.Stage() == dataformat.Draining && p.step == step:
		return !p.drained
	}
	return p.step < step
}

// advance takes all steps for which the ring is ready.
func (t *Tracker) advance(ctx context.Context) {
	// Bound: each round takes a step, and at most two consecutive stages are not stable.
	for step := t.Step(); t.mayLeave(step); step = t.Step() {
		members, ready := t.count(ctx, step)
		if !ready {
			return
		}
		if err := t.Adopt(step + 1); err != nil { // Ring.Stepped has logged it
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
	case step.Stable(), stage == dataformat.Waiting && !t.Complete(), stage == dataformat.Draining && !t.Drained():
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

// drain removes the records of format 8 from the store whenever the ring returns to format 7, until ctx ends. That
// includes the stage Held, for a server that was down during the stage Draining.
func (t *Tracker) drain(ctx context.Context) {
	for ctx.Err() == nil {
		var due <-chan time.Time
		step := t.Step()
		if step.Stage() >= dataformat.Draining && !t.Drained() {
			due = time.After(drainPause)
		}
		select {
		case <-due:
			clean := t.ring.Drain(ctx)
			if clean {
				t.drained.Store(uint64(step))
				t.wakeUp()
			}
		case <-t.stepped:
		case <-ctx.Done():
		}
	}
}
