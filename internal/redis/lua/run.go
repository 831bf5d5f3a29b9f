package lua

import (
	"context"
	"errors"

	lua "github.com/yuin/gopher-lua"
)

// What a run may take. Memory counts when it is taken and is never given back, so it is more than a script ever holds.
const (
	maxSteps = 10_000_000 // instructions, or as much work in the libraries: some 0.3 s
	maxBytes = 96 << 20
)

var (
	errSteps  = errors.New("the script was stopped because it executed too many steps")
	errMemory = errors.New("not enough memory")
	errTime   = errors.New("the request timed out or was canceled before the script finished")
)

// run is one run of a script. It is the interpreter's context, which is asked for Done before each instruction.
type run struct {
	context.Context // the caller's

	steps, bytes int   // that are left
	limit        int   // the steps that the run started with
	stopped      error // why nothing goes on: whatever pcall catches, the next step fails too

	reserve  func(bytes int) error // see Call.Reserve
	reserved int                   // bytes that reserve has granted and that are not taken yet

	machine *machine
	command Command
	stop    func() error // see Call.Stop
	resp    int          // the version of the protocol in which commands answer
	random  uint64       // the state of math.random
	reply   []byte       // of the last command
	nested  int          // pcalls, one in another
	unsound bool         // the machine is not to be used again
}

// of returns the run that a function is called in.
func of(L *lua.LState) *run { return L.Context().(*run) }

var closed = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

// Done counts a step.
func (r *run) Done() <-chan struct{} {
	r.steps--
	if r.steps > 0 && r.steps%1024 != 0 {
		return nil
	}
	if r.Err() == nil {
		return nil
	}
	return closed
}

// Err says why the run is to end.
func (r *run) Err() error {
	switch {
	case r.stopped != nil:
	case r.steps <= 0:
		r.stopped = errSteps
	case r.Context.Err() != nil:
		r.stopped = errTime
	}
	return r.stopped
}

// work counts what a function does as steps.
func (r *run) work(L *lua.LState, steps int) {
	before := r.steps
	if steps < 0 || steps > before { // less than none: too many to count
		steps = before
	}
	r.steps -= steps
	if r.steps <= 0 || r.steps/1024 != before/1024 {
		if err := r.Err(); err != nil {
			fail(L, "%s", err.Error())
		}
	}
}

// take counts memory that is about to be taken.
func (r *run) take(L *lua.LState, bytes int) {
	if bytes < 0 || bytes > r.bytes || !r.draw(bytes) {
		r.steps, r.stopped = 0, errMemory
		fail(L, "%s", errMemory.Error())
	}
	r.bytes -= bytes
	if bytes > 1024 {
		r.work(L, bytes/1024)
	}
}

// reserveStep is how many bytes a run reserves in advance, so that few allocations need to ask.
const reserveStep = 4 << 10

// draw deducts bytes from the reserved memory, and reports false if it cannot reserve enough.
func (r *run) draw(bytes int) bool {
	if r.reserved -= bytes; r.reserved >= 0 || r.reserve == nil {
		return true
	}
	more := reserveStep - r.reserved
	r.reserved += more
	return r.reserve(more) == nil
}
