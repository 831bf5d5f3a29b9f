package realrun

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/procfs"
)

// load describes the machine during the measured part of a run.
type load struct {
	busy float64       // share of the CPU time that was not idle; 0 if the system does not report it
	late time.Duration // longest delay of a timer
}

// warning returns a note for the report if the machine was overloaded, and "" otherwise.
func (l load) warning() string {
	const advice = " The real run may show failures and retries that an idle machine would not."
	switch {
	case l.busy > 0.8:
		return fmt.Sprintf("Warning: the machine was overloaded. Its processors were %.0f%% busy.", 100*l.busy) + advice
	case l.late > 250*time.Millisecond: // servers begin to probe a peer that is silent for this long
		return fmt.Sprintf("Warning: the machine was overloaded. A timer fired %v late.", l.late.Round(time.Millisecond)) + advice
	}
	return ""
}

func (p *player) watchLoad(ctx context.Context) (l load) {
	if err := p.sleepUntil(ctx, p.scenario.Warmup); err != nil {
		return l
	}
	busyBefore, allBefore := cpuSeconds()
	for at := p.scenario.Warmup; at < p.scenario.Duration; at += 100 * time.Millisecond {
		if err := p.sleepUntil(ctx, at); err != nil {
			return l
		}
		l.late = max(l.late, time.Since(p.began)-at)
	}
	if busy, all := cpuSeconds(); all > allBefore {
		l.busy = (busy - busyBefore) / (all - allBefore)
	}
	return l
}

// cpuSeconds returns the machine's CPU time since boot, or zeros on a system without /proc.
func cpuSeconds() (busy, all float64) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, 0
	}
	stat, err := fs.Stat()
	if err != nil {
		return 0, 0
	}
	t := stat.CPUTotal
	busy = t.User + t.Nice + t.System + t.IRQ + t.SoftIRQ + t.Steal
	return busy, busy + t.Idle + t.Iowait
}
