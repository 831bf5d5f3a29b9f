package env

import (
	"sync"
	"time"
)

// latencies decides how long background transfers pause. It learns the usual tail latency from the client operations
// that overlap no batch, and compares the other operations with it. Each delayed operation lengthens the pauses, and
// each timely one shortens them a little, so they settle where about a tenth of the operations are delayed. A
// lower target would not pay: a pause does not speed up the operations during a batch, which then determine the p99.
//
// Once known, the usual latency does not rise during a transfer. Other servers may send to the same peer in the pauses,
// and each would take the delays that the others cause for normal.
type latencies struct {
	mu        sync.Mutex
	batches   int32 // in progress
	samples   int32 // in the current window
	opened    Stamp // when the current window got its first sample
	lastBatch Stamp // when the last batch ended

	// The highest latencies in the current and the previous window of undisturbed operations. usual is the lower value
	// of the last two full windows, so that one outlier does not raise it.
	current, previous, usual time.Duration

	rest        int32 // the length of a pause, in units of 1/restUnit of the batch's duration
	lastDelayed Stamp
}

const (
	windowSamples = 64
	// knownSamples is the number of operations after which the usual latency counts as known.
	knownSamples = windowSamples / 4
	// After windowTime, a window is full with knownSamples. Otherwise a few clients would long be compared with the
	// latency of an earlier peak load, and a transfer that began meanwhile would never pause to learn a better value.
	windowTime = time.Second
	// An operation is delayed if it takes more than delayFactor times the usual tail latency.
	delayFactor = 2

	restUnit = 100
	restStep = 10 // added for a delayed operation; any other operation subtracts 1
	// maxRest leaves a transfer a third of the time, because keys lack a replica until the transfer ends.
	maxRest = 2 * restUnit
	// calmTime without a delayed operation ends the pauses, even if there are too few operations to shorten them.
	calmTime = time.Second
)

func (l *latencies) beginBatch() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.batches++
}

func (l *latencies) endBatch(now Stamp) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.batches--
	l.lastBatch = now
}

// observe records a client operation.
func (l *latencies) observe(began, now Stamp) {
	l.mu.Lock()
	defer l.mu.Unlock()
	took := time.Duration(now - began)
	if l.calm(now) {
		l.rest = 0
	}
	undisturbed := l.batches == 0 && l.lastBatch <= began
	if undisturbed {
		l.learn(now, took, l.lastBatch > 0 && time.Duration(now-l.lastBatch) < calmTime)
	}
	// While the usual latency is unknown, every operation counts as delayed. That causes the pauses in which to learn it.
	if !undisturbed && took > delayFactor*l.usual {
		l.rest, l.lastDelayed = min(l.rest+restStep, maxRest), now
	} else {
		l.rest = max(l.rest-1, 0)
	}
}

func (l *latencies) learn(now Stamp, took time.Duration, inPause bool) {
	if l.samples == 0 {
		l.opened = now
	}
	l.current = max(l.current, took)
	l.samples++
	full := l.samples == windowSamples || (l.samples >= knownSamples && time.Duration(now-l.opened) >= windowTime)
	switch {
	case l.previous == 0:
		// An operation in a pause may have waited for one that the batch delayed.
		if !inPause || l.samples <= knownSamples {
			l.usual = l.current
		}
	case full && inPause:
		l.usual = min(l.usual, max(l.current, l.previous))
	case full:
		l.usual = min(l.current, l.previous)
	}
	if full {
		l.previous, l.current, l.samples = l.current, 0, 0
	}
}

func (l *latencies) calm(now Stamp) bool {
	return l.lastDelayed == 0 || time.Duration(now-l.lastDelayed).Abs() > calmTime
}

// anyDelayed reports whether a batch has recently delayed an operation, even if that is too rare for pauses.
func (l *latencies) anyDelayed(now Stamp) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.calm(now)
}

// restFactor returns the length of the pause after a batch, as a multiple of the batch's duration.
func (l *latencies) restFactor(now Stamp) float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.calm(now) {
		return 0
	}
	return float64(l.rest) / restUnit
}
