package store

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/node/kv"
)

const (
	// slowSync is far more than a healthy disk needs for a sync, even if many programs share the disk.
	slowSync = 250 * time.Millisecond
	// strainedAfter is the total duration of slow syncs at which the disk counts as slow.
	strainedAfter = 2 * time.Second
	// probeEvery is the time between two probes. A probe is a sync that checks whether a slow disk has recovered.
	probeEvery = time.Second
	// quickProbes is the number of consecutive quick probes after which the disk counts as recovered.
	quickProbes = 5
)

var _ kv.Strainer = (*Pebble)(nil)

// Strained is the store's health check, and implements kv.Strainer. It returns an error if the store cannot accept
// writes, cannot remove a corrupt block, or its disk is slow. Slow disk syncs count as a problem only in the mode
// SyncAlways, because that is the only mode in which writes wait for syncs.
func (p *Pebble) Strained() error {
	if err := p.Writable(); err != nil {
		return err
	}
	// An owner cannot serve a key range that its own store cannot restore. The first attempts often fail only because
	// they find further corrupt blocks.
	if failures := (fullPebble{p}).SalvageFailures(); failures.Count >= 5 {
		return fmt.Errorf("%w: cannot remove a corrupt block in %s: %v", kv.ErrStore, p.dir, failures.Err)
	}
	if took := p.syncs.slow(); took > 0 && p.opts.Sync == SyncAlways {
		return fmt.Errorf("%w: slow disk: recent syncs in %s take %v", kv.ErrStore, p.dir, took.Round(10*time.Millisecond))
	}
	return nil
}

// syncs tracks the latency of the write-ahead log's syncs. It adds up the durations of the slow syncs, and each quick
// sync halves that total. A disk therefore does not count as slow if half of its syncs are quick.
type syncs struct {
	slowed chan struct{} // requests probes; has a capacity of one
	clock  runClock      // excludes pauses of the process, which say nothing about the disk

	mu     sync.Mutex
	began  []time.Duration // the start of each sync in progress, oldest first
	spent  time.Duration   // the total time of slow syncs
	latest time.Duration   // the latency of the latest slow sync
	isSlow bool            // the disk counts as slow until the probes are quick
}

// slow returns the latency of the latest slow sync if the disk counts as slow, and otherwise 0.
func (s *syncs) slow() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.began) > 0 {
		s.judge(s.clock.now() - s.began[0])
	}
	if !s.isSlow {
		return 0
	}
	return s.latest
}

// judge updates whether the disk counts as slow, given the duration of a sync that may still be in progress. The caller
// holds mu.
func (s *syncs) judge(took time.Duration) {
	if took < slowSync {
		return
	}
	s.latest = took
	if s.isSlow || s.spent+took < strainedAfter {
		return
	}
	s.isSlow = true
	pace.Wake(s.slowed)
}

// time runs a sync and records its latency.
func (s *syncs) time(sync func() error) error {
	s.mu.Lock()
	began := s.clock.start()
	s.began = append(s.began, began)
	s.mu.Unlock()
	err := sync()
	s.mu.Lock()
	defer s.mu.Unlock()
	took := s.clock.stop() - began
	i := slices.Index(s.began, began)
	s.began = slices.Delete(s.began, i, i+1)
	if took < slowSync {
		s.spent /= 2
	} else {
		s.judge(took)
		s.spent = min(s.spent+took, strainedAfter)
	}
	return err
}

// recovered notes that the disk is quick again.
func (s *syncs) recovered() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isSlow, s.spent = false, 0
}

// probeDisk periodically syncs the log while the disk counts as slow, in order to detect its recovery. Without probes,
// a store whose writes have moved to other servers might never sync again.
func (p *Pebble) probeDisk(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.syncs.slowed:
			p.opts.Log.Warn().Str("dir", p.dir).Dur("sync", p.syncs.slow()).Msg("the disk is slow, so this server will offer its key ranges to other servers")
		}
		for quick := 0; quick < quickProbes; {
			if pace.Sleep(ctx, probeEvery) != nil {
				return
			}
			began := p.syncs.clock.start()
			_ = p.syncLog() // has reported any failure
			took := p.syncs.clock.stop() - began
			quick++
			if took >= slowSync {
				quick = 0
			}
		}
		p.syncs.recovered()
		p.opts.Log.Info().Str("dir", p.dir).Msg("disk latency is back to normal")
	}
}

// timedFS is a file system that measures the latency of log syncs.
type timedFS struct {
	vfs.FS
	syncs *syncs
}

// Unwrap implements vfs.FS.
func (f *timedFS) Unwrap() vfs.FS { return f.FS }

// Create implements vfs.FS.
func (f *timedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, category)
	return f.timed(name, file, err)
}

// ReuseForWrite implements vfs.FS.
func (f *timedFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.ReuseForWrite(oldname, newname, category)
	return f.timed(newname, file, err)
}

func (f *timedFS) timed(name string, file vfs.File, err error) (vfs.File, error) {
	if err != nil || !strings.HasSuffix(name, ".log") {
		return file, err
	}
	return &timedLog{file, f.syncs}, nil
}

// timedLog is a log file that is open for writing.
type timedLog struct {
	vfs.File
	syncs *syncs
}

// Sync implements vfs.File.
func (l *timedLog) Sync() error { return l.syncs.time(l.File.Sync) }

// SyncData implements vfs.File.
func (l *timedLog) SyncData() error { return l.syncs.time(l.File.SyncData) }

const (
	// runTick is the time between two readings of a runClock that is in use.
	runTick = 50 * time.Millisecond
	// maxRunStep is the most that a runClock advances between two readings, however long the process was paused.
	maxRunStep = 2 * runTick
)

// runClock measures how long the process has been running. It leaves out the time in which the process was stopped by a
// signal, frozen with its virtual machine, or starved of CPU time. Measured with the system clock, an operation that
// spans such a pause looks the same as a slow operation.
//
// A timer reads the clock regularly, so a long gap between two readings shows that the process did not run. The timer
// runs only during measurements, so that an idle server does not wake up for it.
type runClock struct {
	mu      sync.Mutex
	read    time.Time     // by the system clock, at the last reading
	ran     time.Duration // the result of the last reading
	users   int           // measurements in progress
	timer   *time.Timer
	ticking bool
}

// start begins a measurement, and returns the current reading. The caller must call stop.
func (c *runClock) start() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.users++
	switch {
	case c.timer == nil:
		c.timer = time.AfterFunc(runTick, c.tick)
	case !c.ticking:
		c.timer.Reset(runTick)
	}
	c.ticking = true
	return c.advance()
}

// stop ends a measurement, and returns the current reading.
func (c *runClock) stop() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.users--
	return c.advance()
}

// now returns the current reading. It is meaningful only during a measurement.
func (c *runClock) now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.advance()
}

func (c *runClock) tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	c.ticking = c.users > 0
	if c.ticking {
		c.timer.Reset(runTick)
	}
}

// advance takes a reading. The caller holds mu.
func (c *runClock) advance() time.Duration {
	now := time.Now()
	c.ran += min(now.Sub(c.read), maxRunStep)
	c.read = now
	return c.ran
}
