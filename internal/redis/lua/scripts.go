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

// Limits of the script cache. Compiled code has a limit of its own, beyond which the cache keeps only the sources of
// the least recently used scripts, so that EVALSHA still finds them.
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

// largeCode is the size above which a run reserves the memory of its code, because the cache may drop it meanwhile.
const largeCode = 128 << 10

// Scripts caches compiled scripts and runs them. At most one script per CPU executes at a time, so that scripts cannot
// starve the rest of the server. Long scripts take turns with the others.
// It is safe for concurrent use.
type Scripts struct {
	running      chan struct{} // semaphore for the scripts that execute
	idle         sync.Pool     // of *machine; each script that waits for a key holds one
	started      atomic.Int64  // scripts that hold a machine
	steps, bytes int           // for each run
	compiler     atomic.Pointer[compiler]

	mu       sync.Mutex
	programs map[string]*known // by SHA-1
	bySource map[string]*known // the same scripts, so that EVAL need not compute the SHA-1
	sources  int               // bytes
	compiled int               // bytes of code
	uses     uint64
}

type known struct {
	*Program
	used   uint64 // value of Scripts.uses at the last use
	pinned bool   // by SCRIPT LOAD
}

// New returns an empty Scripts.
func New() *Scripts {
	s := &Scripts{
		running: make(chan struct{}, runtime.GOMAXPROCS(0)), idle: sync.Pool{New: func() any { return newMachine() }},
		steps: maxSteps, bytes: maxBytes, programs: map[string]*known{}, bySource: map[string]*known{},
	}
	SetBudget(s, defaultReads)
	return s
}

// Load compiles and caches a script for SCRIPT LOAD. The client may never send the source again, so a full cache evicts
// such a script only after all scripts that LoadOnce has cached.
func (s *Scripts) Load(source []byte) (*Program, error) {
	return LoadUntil(context.Background(), s, NoDeadline{}, source, true)
}

// LoadOnce compiles and caches a script for EVAL. A full cache evicts the least recently used of these scripts first,
// because their clients send the source again.
func (s *Scripts) LoadOnce(source []byte) (*Program, error) {
	return LoadUntil(context.Background(), s, NoDeadline{}, source, false)
}

// LoadUntil is s.Load if pinned is set, and s.LoadOnce otherwise. It fails with ErrBusy if ctx ends or the deadline
// passes while it waits for other compilations. It is not a method, because Scripts is public API.
func LoadUntil(ctx context.Context, s *Scripts, deadline Deadline, source []byte, pinned bool) (*Program, error) {
	if p := BySource(s, source, pinned); p != nil {
		return p, nil
	}
	p, _, err := s.compile(ctx, deadline, source, pinned)
	return p, err
}

// compile waits for the compiler, and returns the cached script with the given source, and its code.
func (s *Scripts) compile(ctx context.Context, deadline Deadline, source []byte, pinned bool) (*Program, *code, error) {
	if err := checkLength(source); err != nil {
		return nil, nil, err
	}
	compiler := s.compiler.Load()
	done, err := compiler.admit(ctx, deadline, source)
	if err != nil {
		return nil, nil, err
	}
	defer done()
	if p := BySource(s, source, pinned); p != nil { // many clients often send the same new script together
		if compiled := p.code.Load(); compiled != nil {
			return p, compiled, nil
		}
	}
	p, err := compile(source, compiler.maxBytes)
	if err != nil {
		return nil, nil, err
	}
	compiled := p.code.Swap(nil)
	return s.add(p, compiled, pinned), compiled, nil
}

// add caches a script and its code, and returns the cached script, which may be an earlier one with the same source.
func (s *Scripts) add(p *Program, compiled *code, pinned bool) *Program {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.programs[p.Sum]
	if k == nil {
		k = &known{Program: p}
		s.programs[p.Sum], s.bySource[string(p.Source)] = k, k
		s.sources += len(p.Source)
	}
	k.pinned = k.pinned || pinned
	s.dropCode(k)
	for len(s.programs) > maxScripts || s.sources > maxSources {
		s.evict(p.Sum)
	}
	for limit := s.compiler.Load().cacheBytes; s.compiled > 0 && s.compiled+compiled.bytes > limit; {
		s.dropCode(s.oldestCompiled())
	}
	k.code.Store(compiled)
	s.compiled += compiled.bytes
	return s.use(k)
}

// oldestCompiled returns the least recently used script that has code. The caller holds the lock.
func (s *Scripts) oldestCompiled() (oldest *known) {
	for _, k := range s.programs {
		if k.code.Load() != nil && (oldest == nil || k.used < oldest.used) {
			oldest = k
		}
	}
	return oldest
}

// dropCode frees the code of a script, even if a pipeline or a transaction still refers to the script. The caller holds
// the lock.
func (s *Scripts) dropCode(k *known) {
	if dropped := k.code.Swap(nil); dropped != nil {
		s.compiled -= dropped.bytes
	}
}

// evict removes one script, but not the one that was just added: EVALSHA often follows EVAL.
func (s *Scripts) evict(added string) {
	var victim *known
	for _, k := range s.programs {
		if k.Sum != added && (victim == nil || victim.pinned && !k.pinned || victim.pinned == k.pinned && k.used < victim.used) {
			victim = k
		}
	}
	s.dropCode(victim)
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

// Cached reports whether s has the script with the given source.
func Cached(s *Scripts, source []byte) bool { return BySource(s, source, false) != nil }

// BySource returns the cached script with the given source, or nil. If pin is set, it also pins the script.
func BySource(s *Scripts, source []byte, pin bool) *Program {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.bySource[string(source)]
	if k != nil && pin {
		k.pinned = true
	}
	return s.use(k)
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
	for _, k := range s.programs {
		s.dropCode(k)
	}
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

// NoDeadline is the Deadline of a caller that only its context limits.
type NoDeadline struct{}

// TimeLeft implements Deadline.
func (NoDeadline) TimeLeft() time.Duration { return Forever }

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
	return RunUntil(ctx, s, NoDeadline{}, out, p, c)
}

// RunUntil is s.Run, but also stops the program at a deadline, however the program spends its time. Call.Command
// may keep each argument, but not the slice of arguments, which RunUntil reuses.
func RunUntil(ctx context.Context, s *Scripts, deadline Deadline, out []byte, p *Program, c Call) (reply []byte, ended bool) {
	compiled := p.code.Load()
	if compiled == nil {
		var err error
		if _, compiled, err = s.compile(ctx, deadline, p.Source, false); err != nil {
			return fmt.Appendf(out, "-ERR %v\r\n", err), false
		}
	}
	if compiled.bytes > largeCode && c.Reserve != nil && c.Reserve(compiled.bytes) != nil {
		return fmt.Appendf(out, "-ERR %v\r\n", errMemory), false
	}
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
		timing: timing{deadline: deadline, scripts: s}, code: compiled, resp: 2, random: seeded(c.Seed),
	}
	if len(p.Source) > untimedBytes {
		r.checkDeadline()
	}
	out = m.run(r, p, c, out)
	if r.timer != nil {
		r.timer.Stop()
	}
	p.effort.record(r)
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
