package load

import (
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/node/kv"
)

const (
	// A punctual process takes few samples. Linux enforces CPU quotas in periods of 100 ms, and a delayed sample runs at
	// the start of a period. This interval makes the next one due 30 ms before the end of a period, where a quota shows.
	idleInterval = 270 * time.Millisecond
	lateInterval = 10 * time.Millisecond
	// sparseInterval replaces lateInterval while the process uses less than 1/sparseUse of a processor. Frequent samples
	// would then be most of its work, and those of a hundred servers would keep their machine overloaded for good. The
	// difference is one period of a quota, so both intervals end at the same point of a period.
	sparseInterval = lateInterval + 100*time.Millisecond
	sparseUse      = 20
	// timerNoise is the delay that coarse timers and ordinary time slices cause.
	timerNoise = 20 * time.Millisecond

	// graceWindow is how long a sample affects the grace.
	graceWindow = 3 * time.Second
	// The usual timeouts leave room for toleratedDelay. Any further delay counts graceFactor times, because an RPC
	// passes through several goroutines on each side, and because the next delay may be longer than the recent ones.
	toleratedDelay = 40 * time.Millisecond
	graceFactor    = 20

	// cpuWindow is the period that kv.CPU describes.
	cpuWindow = 2 * time.Second
	// maxStarved limits the weight of one sample, because one long pause says nothing about the future.
	maxStarved = cpuWindow / 4
)

// lateSample describes one timer.
type lateSample struct {
	at       time.Time
	interval time.Duration // for which the timer was set
	fired    time.Duration // how late it fired
	late     time.Duration // that delay, plus one wait in the queue of runnable goroutines
	cpuTime  time.Duration // of the process, since its start
	// overslept is the part of fired that came after the process had responded to the alarm.
	overslept time.Duration
}

// starvedSince returns the part of the delay that neither the process's own work nor coalescing explains. The wait in the
// queue counts too if the process has had less than a quarter of a processor, because a starved process is mostly stopped
// during that wait.
func (s lateSample) starvedSince(previous lateSample) time.Duration {
	if s.cpuTime-previous.cpuTime < s.at.Sub(previous.at)/4 {
		return s.late - s.overslept
	}
	return s.fired - s.overslept
}

// lateHistory holds the recent samples, oldest first.
type lateHistory struct{ samples []lateSample }

// add appends a sample, and drops those that neither window needs.
func (h *lateHistory) add(s lateSample) {
	h.samples = append(h.samples, s)
	forCPU, _, _ := h.cpuWindowStart()
	h.samples = slices.Delete(h.samples, 0, min(forCPU, len(h.samples)-len(h.recent())))
}

// recent returns the samples within graceWindow of the newest.
func (h *lateHistory) recent() []lateSample {
	now := h.samples[len(h.samples)-1].at
	return h.samples[slices.IndexFunc(h.samples, func(s lateSample) bool { return now.Sub(s.at) <= graceWindow }):]
}

// nextInterval returns the time until the next sample.
func (h *lateHistory) nextInterval() time.Duration {
	if !slices.ContainsFunc(h.recent(), func(s lateSample) bool { return s.late >= timerNoise }) {
		return idleInterval
	}
	last, previous := h.samples[len(h.samples)-1], h.samples[max(len(h.samples)-2, 0)]
	if sparseUse*(last.cpuTime-previous.cpuTime) < last.at.Sub(previous.at) {
		return sparseInterval
	}
	return lateInterval
}

// grace derives the grace from the second longest delay. An average would hide the few long delays that cause false
// failovers, and the longest delay may be a single pause, which must not slow down the next failover.
func (h *lateHistory) grace() time.Duration {
	var longest, second time.Duration
	// The previous sample counts even if the newest delay was longer than the whole window.
	count := min(max(len(h.recent()), 2), len(h.samples))
	for _, s := range h.samples[len(h.samples)-count:] {
		longest, second = max(longest, s.late), max(second, min(longest, s.late))
	}
	return min(graceFactor*max(second-toleratedDelay, 0), lateness.MaxGrace)
}

// cpuWindowStart returns the index of the sample after which cpuWindow begins. It also returns for how long the process
// was starved since then, and the total time, which is less than cpuWindow if there are too few samples.
func (h *lateHistory) cpuWindowStart() (index int, starved, total time.Duration) {
	for index = len(h.samples) - 1; index > 0 && total < cpuWindow; index-- {
		s := h.samples[index]
		late := min(s.late, maxStarved)
		total += s.interval + late
		if d := s.starvedSince(h.samples[index-1]); d >= timerNoise {
			weight := 1.0
			if s.interval == sparseInterval { // it stands for all the samples that would have fitted in its time
				weight = float64(sparseInterval+late) / float64(lateInterval+late)
			}
			starved += time.Duration(weight * float64(min(d, maxStarved)))
		}
	}
	return index, starved, total
}

// cpu describes the last cpuWindow.
func (h *lateHistory) cpu() kv.CPU {
	index, starved, total := h.cpuWindowStart()
	if total < cpuWindow {
		return kv.CPU{}
	}
	first, last := h.samples[index], h.samples[len(h.samples)-1]
	return kv.CPU{
		Measured: true,
		Starved:  float64(starved) / float64(total),
		Used:     float64(last.cpuTime-first.cpuTime) / float64(last.at.Sub(first.at)),
	}
}
