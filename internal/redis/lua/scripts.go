package lua

import (
	"context"
	"fmt"
	"runtime"
	"sync"
)

// What Scripts remembers.
const (
	maxScripts = 1000
	maxSources = 4 << 20 // bytes of them all
)

// Scripts has the scripts of a door's clients, and the interpreters for them: one for each processor, which bounds the
// memory that scripts take together.
type Scripts struct {
	machines     chan *machine // nil: not made yet
	steps, bytes int           // for each run

	mu       sync.Mutex
	programs map[string]*known
	sources  int // bytes
	uses     uint64
}

type known struct {
	*Program
	used uint64 // when: the latest is the highest
}

// New returns an empty Scripts.
func New() *Scripts {
	s := &Scripts{
		machines: make(chan *machine, runtime.GOMAXPROCS(0)), steps: maxSteps, bytes: maxBytes, programs: map[string]*known{},
	}
	for range cap(s.machines) {
		s.machines <- nil
	}
	return s
}

// Load compiles a script, unless it is known, and remembers it. The one that was not used for the longest time makes
// room if need be: clients send a script again that is not known.
func (s *Scripts) Load(source []byte) (*Program, error) {
	if p := s.Find(sum(source)); p != nil {
		return p, nil
	}
	p, err := Compile(source)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.programs[p.Sum]; ok {
		return p, nil
	}
	s.uses++
	s.programs[p.Sum] = &known{p, s.uses}
	s.sources += p.source
	for len(s.programs) > maxScripts || s.sources > maxSources {
		s.forget()
	}
	return p, nil
}

func (s *Scripts) forget() {
	var oldest *known
	for _, k := range s.programs {
		if oldest == nil || k.used < oldest.used {
			oldest = k
		}
	}
	s.sources -= oldest.source
	delete(s.programs, oldest.Sum)
}

// Find returns the script with a SHA-1, in lower case, or nil.
func (s *Scripts) Find(sum string) *Program {
	s.mu.Lock()
	defer s.mu.Unlock()
	k, ok := s.programs[sum]
	if !ok {
		return nil
	}
	s.uses++
	k.used = s.uses
	return k.Program
}

// Flush forgets all scripts.
func (s *Scripts) Flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.programs)
	s.sources = 0
}

// Command carries out a command of a script. It appends the reply to out, in the given version of the protocol. args
// are its own.
type Command func(out []byte, resp int, args [][]byte) []byte

// Call is what a program is run with.
type Call struct {
	Keys, Args [][]byte
	Command    Command
	RESP       int    // the version of the protocol of the client
	Seed       uint32 // of random numbers: a run that takes the place of another has the same
}

// Run carries out a program and appends its reply to out, an error if it fails. It waits while as many scripts run as
// there are processors. If it reports false, the program was stopped, for what it took or because ctx has ended: then
// what its commands did should be undone.
func (s *Scripts) Run(ctx context.Context, out []byte, p *Program, c Call) (reply []byte, ended bool) {
	var m *machine
	select {
	case m = <-s.machines:
	case <-ctx.Done():
		return fmt.Appendf(out, "-ERR %v\r\n", errTime), false
	}
	if m == nil {
		m = newMachine()
	}
	r := &run{Context: ctx, steps: s.steps, bytes: s.bytes, command: c.Command, resp: 2, random: seeded(c.Seed)}
	out = m.run(r, p, c, out)
	if r.unsound {
		m = nil
	}
	s.machines <- m
	return out, r.stopped == nil
}
