package lua

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Limits of the script cache.
const (
	maxScripts = 1000
	maxSources = 4 << 20 // total bytes of source
)

// Any number of scripts can wait for keys, each with its own interpreter. Beyond freeMachines, a script must reserve
// the memory of that interpreter.
const (
	freeMachines = 64
	machineBytes = 100 << 10
)

// Scripts caches compiled scripts and runs them. At most one script per CPU executes at a time, so that scripts cannot
// starve the rest of the server. Long scripts take turns with the others.
// It is safe for concurrent use.
type Scripts struct {
	running      chan struct{} // semaphore for the scripts that execute
	idle         sync.Pool     // of *machine; each script that waits for a key holds one
	started      atomic.Int64  // scripts that hold a machine
	steps, bytes int           // for each run

	mu       sync.Mutex
	programs map[string]*known // by SHA-1
	bySource map[string]*known // the same scripts, so that EVAL need not compute the SHA-1
	sources  int               // bytes
	uses     uint64
}

type known struct {
	*Program
	used   uint64 // value of Scripts.uses at the last use
	pinned bool   // by SCRIPT LOAD
}

// New returns an empty Scripts.
func New() *Scripts {
	return &Scripts{
		running: make(chan struct{}, runtime.GOMAXPROCS(0)), idle: sync.Pool{New: func() any { return newMachine() }},
		steps: maxSteps, bytes: maxBytes, programs: map[string]*known{}, bySource: map[string]*known{},
	}
}

// Load compiles and caches a script for SCRIPT LOAD. The client may never send the source again, so a full cache evicts
// such a script only after all scripts that LoadOnce has cached.
func (s *Scripts) Load(source []byte) (*Program, error) { return LoadIf(s, source, true, nil) }

// LoadOnce compiles and caches a script for EVAL. A full cache evicts the least recently used of these scripts first,
// because their clients send the source again.
func (s *Scripts) LoadOnce(source []byte) (*Program, error) { return LoadIf(s, source, false, nil) }

// LoadIf is s.Load if pinned is set, and s.LoadOnce otherwise. Before it compiles a script, it passes the memory that
// this needs to admit, which may be nil, and returns admit's error. It is not a method, because Scripts is public API.
func LoadIf(s *Scripts, source []byte, pinned bool, admit func(bytes int) error) (*Program, error) {
	p := s.findSource(source)
	if p != nil && !pinned {
		return p, nil
	}
	if p == nil && admit != nil && len(source) <= maxSource {
		if err := admit(compiledBytes * len(source)); err != nil {
			return nil, err
		}
	}
	if p == nil {
		var err error
		if p, err = Compile(source); err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if k, ok := s.programs[p.Sum]; ok {
		k.pinned = k.pinned || pinned
		return p, nil
	}
	s.uses++
	k := &known{p, s.uses, pinned}
	s.programs[p.Sum], s.bySource[string(p.Source)] = k, k
	s.sources += len(p.Source)
	for len(s.programs) > maxScripts || s.sources > maxSources {
		s.evict(p.Sum)
	}
	return p, nil
}

// evict removes one script, but not the one that was just added: EVALSHA often follows EVAL.
func (s *Scripts) evict(added string) {
	var victim *known
	for _, k := range s.programs {
		if k.Sum != added && (victim == nil || victim.pinned && !k.pinned || victim.pinned == k.pinned && k.used < victim.used) {
			victim = k
		}
	}
	s.sources -= len(victim.Source)
	delete(s.programs, victim.Sum)
	delete(s.bySource, string(victim.Source))
}

// Find returns the cached script with the given lowercase hexadecimal SHA-1, or nil.
func (s *Scripts) Find(sum string) *Program {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.use(s.programs[sum])
}

// DigestBytes is the length of a script's SHA-1 in hexadecimal.
const DigestBytes = 40

// ByDigest is s.Find for a digest as a client sends it, in any case. It allocates nothing.
func ByDigest(s *Scripts, digest []byte) *Program {
	if len(digest) != DigestBytes {
		return nil
	}
	var lower [DigestBytes]byte
	for i, c := range digest {
		if c >= 'A' && c <= 'F' {
			c |= 0x20
		}
		lower[i] = c
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.use(s.programs[string(lower[:])])
}

// Cached reports whether s has compiled the script with the given source.
func Cached(s *Scripts, source []byte) bool { return s.findSource(source) != nil }

// findSource returns the cached script with the given source, or nil.
func (s *Scripts) findSource(source []byte) *Program {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.use(s.bySource[string(source)])
}

// use marks a script as recently used and returns it. k may be nil. The caller holds the lock.
func (s *Scripts) use(k *known) *Program {
	if k == nil {
		return nil
	}
	s.uses++
	k.used = s.uses
	return k.Program
}

// Flush empties the cache.
func (s *Scripts) Flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.programs)
	clear(s.bySource)
	s.sources = 0
}

// Command executes a Redis command that a script calls, and appends the reply to out in RESP version resp. It may keep
// or modify args.
type Command func(out []byte, resp int, args [][]byte) []byte

// Deadline tells a script how long it may still run.
type Deadline interface {
	// TimeLeft returns the time until the script must end, or Forever.
	TimeLeft() time.Duration
}

type noDeadline struct{}

func (noDeadline) TimeLeft() time.Duration { return Forever }

// Forever is the time that is left to a script without a deadline.
const Forever = time.Duration(math.MaxInt64)

// Call contains the inputs of one run of a program.
type Call struct {
	Keys, Args [][]byte
	Command    Command
	Reserve    func(bytes int) error // if not nil, is asked before the script uses more memory; an error stops the script
	Stop       func() error          // if not nil, is asked after each command; an error stops the script
	RESP       int                   // the client's protocol version, 2 or 3
	Seed       uint32                // seeds math.random; a retry must use the same seed
}

// Run executes a program and appends its reply, which may be an error, to out. It waits while all CPUs execute other
// scripts. If the result ended is false, the program exceeded its step or memory limit, Call.Stop stopped it, or ctx
// ended, and the caller should discard the effects of its commands.
func (s *Scripts) Run(ctx context.Context, out []byte, p *Program, c Call) (reply []byte, ended bool) {
	command := c.Command
	c.Command = func(out []byte, resp int, args [][]byte) []byte { return command(out, resp, slices.Clone(args)) }
	return RunUntil(ctx, s, noDeadline{}, out, p, c)
}

// RunUntil is s.Run, but also stops the program at a deadline, however the program spends its time. Call.Command
// may keep each argument, but not the slice of arguments, which RunUntil reuses.
func RunUntil(ctx context.Context, s *Scripts, deadline Deadline, out []byte, p *Program, c Call) (reply []byte, ended bool) {
	if acquired := s.acquire(ctx, deadline); !acquired {
		return fmt.Appendf(out, "-ERR %v\r\n", errTime), false
	}
	defer func() { <-s.running }()
	defer s.started.Add(-1)
	if s.started.Add(1) > freeMachines && c.Reserve != nil && c.Reserve(machineBytes) != nil {
		return fmt.Appendf(out, "-ERR %v\r\n", errMemory), false
	}
	m := s.idle.Get().(*machine)
	r := m.spare
	*r = run{
		Context: ctx, steps: s.steps, limit: s.steps, bytes: s.bytes, command: c.Command, reserve: c.Reserve, stop: c.Stop,
		timing: timing{deadline: deadline, scripts: s}, resp: 2, random: seeded(c.Seed),
	}
	if len(p.Source) > untimedBytes {
		r.checkDeadline()
	}
	out = m.run(r, p, c, out)
	if r.timer != nil {
		r.timer.Stop()
	}
	ended = r.stopped == nil
	if !r.unsound {
		m.reset()
		s.idle.Put(m)
	}
	return out, ended
}

// acquire waits for a CPU, and reports false if the script's time runs out first.
func (s *Scripts) acquire(ctx context.Context, deadline Deadline) bool {
	select {
	case s.running <- struct{}{}:
		return true
	default:
	}
	// Bound: the deadline. The loop repeats only if the caller's clock is slower than the real one.
	for left := deadline.TimeLeft(); left > 0; left = deadline.TimeLeft() {
		select {
		case s.running <- struct{}{}:
			return true
		case <-ctx.Done():
			return false
		case <-time.After(left):
		}
	}
	return false
}

// Pause lets another script execute while the caller, which must be a [Command], waits for I/O. The caller must call
// Resume before it returns or panics.
func (s *Scripts) Pause() { <-s.running }

// Resume undoes Pause.
func (s *Scripts) Resume() { s.running <- struct{}{} }
