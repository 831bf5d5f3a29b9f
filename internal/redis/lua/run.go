package lua

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	lua "github.com/yuin/gopher-lua"
)

// The limits of a run. Garbage counts as memory, so the count exceeds what a script ever holds.
const (
	maxSteps = 10_000_000 // instructions, or as much work in the libraries: about 0.3 s
	maxBytes = 96 << 20

	// Each of a script's first creditedCommands commands raises its limits, so that it can process many keys.
	creditedCommands = 250_000
	stepsPerCommand  = 500
	bytesPerCommand  = 2 << 10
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
	limit        int   // the steps that the run has been given so far
	commands     int   // that it has called
	stopped      error // why the run must end; whatever pcall catches, the next step fails too

	reserve  func(bytes int) error // see Call.Reserve
	reserved int                   // bytes that reserve has granted and that are not taken yet
	taken    int

	timing

	code       *code
	keys, args [][]byte
	writer     writer // of the script's reply

	sparse sparseTables

	machine *machine
	command Command
	stop    func() error  // see Call.Stop
	resp    int           // the version of the protocol in which commands answer
	random  uint64        // the state of math.random
	reply   []byte        // of the last command
	nested  int           // pcalls, one in another
	threads []*lua.LState // for pcall, by nesting level
	unsound bool          // the machine is not to be used again
}

// timing is the state of a run's deadline.
type timing struct {
	deadline Deadline
	timed    bool // checkDeadline has been called
	scripts  *Scripts
	timer    *time.Timer
	due      atomic.Bool // set by the timer
}

// of returns the run that a function is called in.
func of(L *lua.LState) *run { return L.Context().(*run) }

var closed = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

// Done counts a step.
func (r *run) Done() <-chan struct{} {
	r.steps--
	if r.steps > 0 && r.steps%1024 != 0 && !r.due.Load() {
		return nil
	}
	r.yield()
	if r.Err() == nil {
		return nil
	}
	return closed
}

// yield lets the scripts that wait for a CPU go first, so that long scripts cannot block short ones on other keys.
func (r *run) yield() {
	r.scripts.Pause()
	r.scripts.Resume()
}

// timeSlice is how long a script whose steps are slow runs until it yields.
const timeSlice = 10 * time.Millisecond

// Err returns why the run must end, or nil.
func (r *run) Err() error {
	if r.due.Swap(false) || !r.timed && r.limit-r.steps > untimedSteps {
		r.checkDeadline()
	}
	switch {
	case r.stopped != nil:
	case r.steps <= 0:
		r.stopped = errSteps
	case r.Context.Err() != nil:
		r.halt(errTime)
	}
	return r.stopped
}

// halt makes every further step fail.
func (r *run) halt(why error) {
	if r.steps = 0; r.stopped == nil {
		r.stopped = why
	}
}

// Steps do not bound time, because one instruction can compare long strings or pass a million empty slots of a table.
// A timer therefore interrupts the run. Most scripts end within these limits, where all steps are short, and need none.
const (
	untimedSteps = 1024
	untimedBytes = 16 << 10 // of memory, or of source
)

// checkDeadline stops the run if its time is up, and otherwise sets the timer. The timer only causes another check,
// because the caller's clock need not be the real one.
func (r *run) checkDeadline() {
	r.timed = true
	left := r.deadline.TimeLeft()
	switch {
	case left <= 0:
		r.halt(errTime)
	case left == Forever:
	case r.timer == nil:
		r.timer = time.AfterFunc(min(left, timeSlice), func() { r.due.Store(true) })
	default:
		r.timer.Reset(min(left, timeSlice))
	}
}

// work counts what a function does as steps. Every loop of a library function must call work or take, which raise an
// error once the deadline has passed.
func (r *run) work(L *lua.LState, steps int) {
	before := r.steps
	if steps < 0 || steps > before { // a negative number has overflowed
		steps = before
	}
	r.steps -= steps
	if r.steps <= 0 || r.steps/1024 != before/1024 || r.due.Load() {
		r.yield()
		if err := r.Err(); err != nil {
			fail(L, "%s", err.Error())
		}
	}
}

// credit raises the limits for a command that the script calls.
func (r *run) credit() {
	if r.commands++; r.commands <= creditedCommands && r.stopped == nil {
		r.steps, r.limit, r.bytes = r.steps+stepsPerCommand, r.limit+stepsPerCommand, r.bytes+bytesPerCommand
	}
}

// take counts memory that is about to be allocated.
func (r *run) take(L *lua.LState, bytes int) {
	if bytes < 0 || bytes > r.bytes || !r.draw(bytes) {
		r.halt(errMemory)
		fail(L, "%s", errMemory.Error())
	}
	r.bytes, r.taken = r.bytes-bytes, r.taken+bytes
	if !r.timed && r.taken > untimedBytes {
		r.checkDeadline()
	}
	r.work(L, bytes/1024)
}

// free undoes a take of memory that certainly has become garbage.
func (r *run) free(bytes int) { r.bytes, r.reserved = r.bytes+bytes, r.reserved+bytes }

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
