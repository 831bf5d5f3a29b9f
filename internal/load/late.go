package load

import (
	"cmp"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/node/kv"
)

// A server that runs late asks its peers for grace, because their own machines may be idle.
const (
	warnEvery  = time.Second
	warningFor = 3 * warnEvery
	// manyPeers is the number of late peers from which all peers get grace. The servers then probably share their
	// processors, and in a large ring, a late server cannot warn all others in time.
	manyPeers = 3
	// If crowdPeers are late at once, their grace ends gradually, with crowdHalfLife. Most servers become punctual as soon as
	// they back off, but the few that have a backlog would be overrun again if the others resumed right away.
	crowdPeers, crowdHalfLife = 12, 8 * time.Second
)

// Timers is the part of a kv.Runtime that Lateness uses.
type Timers interface {
	Steady() time.Time
	AfterFunc(d time.Duration, f func()) (stop func())
}

// Lateness measures how late this process runs, by setting timers. It is the only such measurement that failure
// detectors use.
//
// A late timer alone does not show a shortage of CPU, because macOS, and Linux with timer slack, let an idle process
// sleep past its timers. After the first late timer, each timer is therefore paired with a kernel alarm that is not
// coalesced. The process counts as starved only until it has responded to either. The alarm cannot replace the timer,
// because its goroutine waits behind the process's own work.
type Lateness struct {
	timers  Timers
	alarm   func(d time.Duration, ring func())
	cpuTime func() (user, system time.Duration)
	warn    func(grace time.Duration)

	// Only the timer's function uses these fields.
	history    lateHistory
	warned     time.Time
	crowdGrace time.Duration
	crowdSeen  time.Time
	needAlarm  bool // a timer has been late, which never happens in virtual time

	mu       sync.Mutex
	grace    time.Duration // of this server
	common   time.Duration // the grace for which manyPeers have asked
	cpu      kv.CPU
	warnings map[string]lateWarning // by the peer's address
}

var _ lateness.Signal = (*Lateness)(nil)

// lateWarning is a peer's request for grace.
type lateWarning struct {
	grace time.Duration
	until time.Time
}

// WatchLateness starts a measurement, which continues for as long as the timers fire. While the process runs late, it
// calls warn once a second, unless many peers are about as late. That function must pass the grace on to the
// peers, and must not block.
func WatchLateness(timers Timers, warn func(grace time.Duration)) *Lateness {
	return watchLateness(timers, setAlarm, platform.CPUTime, warn)
}

// setAlarm calls ring after d. If the process is out of file descriptors, it never does, and the timer alone decides.
func setAlarm(d time.Duration, ring func()) {
	go func() {
		if err := platform.AwaitAlarm(d); err == nil {
			ring()
		}
	}()
}

func watchLateness(timers Timers, alarm func(time.Duration, func()), cpuTime func() (user, system time.Duration), warn func(time.Duration)) *Lateness {
	l := &Lateness{timers: timers, alarm: alarm, cpuTime: cpuTime, warn: warn, warnings: make(map[string]lateWarning)}
	l.sampleAfter(idleInterval)
	return l
}

// sampleAfter sets the timer for the next sample.
func (l *Lateness) sampleAfter(interval time.Duration) {
	due := l.timers.Steady().Add(interval)
	rang := make(chan time.Time, 1)
	if l.needAlarm && !l.Widespread() { // the alarm doubles the cost, and the shortage is then beyond doubt
		l.alarm(interval, func() { rang <- l.timers.Steady() })
	}
	l.timers.AfterFunc(interval, func() {
		// Go runs a timer's goroutine ahead of those that the network has woken, so the first delay is mostly the
		// operating system's. Gosched adds the wait behind the process's own work.
		fired := l.timers.Steady()
		runtime.Gosched()
		now := l.timers.Steady()
		user, system := l.cpuTime()
		sample := lateSample{at: now, interval: interval, fired: fired.Sub(due), late: now.Sub(due), cpuTime: user + system}
		select {
		case at := <-rang:
			sample.overslept = max(fired.Sub(at), 0)
		default:
		}
		l.history.add(sample)
		l.needAlarm = l.needAlarm || sample.fired >= timerNoise
		l.publish(now)
		l.sampleAfter(l.history.nextInterval())
	})
}

// publish makes the conclusions from the history visible, and expires the peers' warnings.
func (l *Lateness) publish(now time.Time) {
	grace, cpu := l.history.grace(), l.history.cpu()
	l.mu.Lock()
	l.grace, l.cpu = grace, cpu
	maps.DeleteFunc(l.warnings, func(_ string, w lateWarning) bool { return now.After(w.until) })
	common, remembered := commonGrace(l.warnings), l.crowdGrace>>(now.Sub(l.crowdSeen)/crowdHalfLife)
	crowd := len(l.warnings) >= crowdPeers
	if crowd && common >= lateness.MaxGrace {
		common = lateness.CrowdGrace
	}
	if crowd && common >= remembered {
		l.crowdGrace, l.crowdSeen = common, now
	}
	if remembered >= lateness.MinWarning {
		common = max(common, remembered)
	}
	l.common = common
	l.mu.Unlock()
	granted := 2*common >= grace // ordinary RPCs keep telling the peers of that much
	if grace >= lateness.MinWarning && !granted && now.Sub(l.warned) >= warnEvery {
		l.warned = now
		l.warn(grace)
	}
}

// commonGrace returns the longest grace for which at least manyPeers have asked.
func commonGrace(warnings map[string]lateWarning) time.Duration {
	if len(warnings) < manyPeers {
		return 0
	}
	sorted := slices.SortedFunc(maps.Values(warnings), func(a, b lateWarning) int { return cmp.Compare(b.grace, a.grace) })
	return sorted[manyPeers-1].grace
}

// Grace implements lateness.Signal.
func (l *Lateness) Grace(peer string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if peer == "" {
		return l.grace
	}
	return max(l.grace, l.common, l.warnings[peer].grace)
}

// Hear implements lateness.Signal.
func (l *Lateness) Hear(peer string, grace time.Duration) {
	until := l.timers.Steady().Add(warningFor)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.warnings[peer] = lateWarning{min(grace, lateness.MaxGrace), until}
}

// Widespread implements lateness.Signal.
func (l *Lateness) Widespread() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.common >= lateness.MinWarning
}

// CPU implements lateness.Signal.
func (l *Lateness) CPU() kv.CPU {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cpu
}
