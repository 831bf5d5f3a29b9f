package serve

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/node/kv"
)

// loop decides when the next round starts; see loop.go. Its methods only change its state, and return what the caller
// must do. The lock is held for a few appends per message, and never while a turn runs.
type loop struct {
	mu       sync.Mutex
	waiting  []*queue // need a turn
	rounds   []*round // the rounds that the next round waits for
	starting bool     // a task is about to call begin
	ticking  bool     // a timer is about to call tick
	hold

	// expectsMore is true if the last round was small but had several turns, unless many queues are already waiting.
	// More writes are then likely to arrive soon, so the next round yields first.
	expectsMore atomic.Bool
}

// loopAction is what the caller of a method of loop must do.
type loopAction struct {
	start bool // start a task that calls begin
	tick  bool // start a timer that calls tick
}

// add appends queues that need a turn, and stops waiting for the round landed, which may be nil.
func (l *loop) add(ready []*queue, landed *round) loopAction {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = append(l.waiting, ready...)
	if landed != nil {
		l.rounds = slices.DeleteFunc(l.rounds, func(r *round) bool { return r == landed })
	}
	return l.decide(false)
}

// begin returns a new round with the queues that have waited longest.
func (l *loop) begin() (*round, loopAction) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := min(len(l.waiting), roundSize)
	r := &round{several: n > 1, todo: slices.Clone(l.waiting[:n]), executed: make([]*turn, 0, n)}
	l.waiting = slices.Delete(l.waiting, 0, n)
	l.rounds = append(l.rounds, r)
	l.starting, l.held = false, 0
	l.expectsMore.Store(r.several && n < smallRound)
	return r, l.decide(r.several)
}

// tick returns the rounds that the previous tick has seen too. The caller must pass each of them to add.
func (l *loop) tick() (slow []*round, next loopAction) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.rounds {
		if r.seen {
			slow = append(slow, r)
		}
		r.seen = true
	}
	l.ticking, l.held = false, 0
	return slow, l.decide(len(l.rounds) > len(slow))
}

// decide returns the next action. watch is true if a slow round could delay its own turns. The caller holds the lock.
func (l *loop) decide(watch bool) (next loopAction) {
	waiting := len(l.waiting) > 0 && !l.starting
	due := len(l.rounds) == 0 && len(l.waiting) > l.held
	next.start = waiting && (due || len(l.waiting) >= roundSize)
	delayed := waiting && !next.start
	next.tick = !l.ticking && (watch || delayed)
	if next.start && len(l.waiting) >= smallRound {
		l.expectsMore.Store(false)
	}
	l.starting = l.starting || next.start
	l.ticking = l.ticking || next.tick
	return next
}

// round is a set of turns that one task executes in sequence, and that share their messages.
type round struct {
	several bool // the round has begun with more than one turn
	seen    bool // by a tick; guarded by the lock of the loop

	mu       sync.Mutex
	todo     []*queue
	executed []*turn
}

// next adds t, unless it is nil, to the executed turns, and returns the next queue. When no queue is left, it returns
// the executed turns instead.
func (r *round) next(t *turn) (q *queue, executed []*turn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t != nil {
		r.executed = append(r.executed, t)
	}
	if len(r.todo) == 0 {
		executed, r.executed = r.executed, nil
		return nil, executed
	}
	q, r.todo = r.todo[0], r.todo[1:]
	return q, nil
}

// keys returns the keys of the queues that have not had their turn, in a list from keyLists.
func (r *round) keys() []kv.Cursor {
	r.mu.Lock()
	defer r.mu.Unlock()
	keys := keyLists.Get(len(r.todo))
	for i, q := range r.todo {
		keys[i] = kv.Cursor{Place: q.place, Key: q.key}
	}
	return keys
}

// steal removes and returns the queues that have not had their turn, and the executed turns.
func (r *round) steal() (todo []*queue, executed []*turn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	todo, r.todo = r.todo, nil
	executed, r.executed = r.executed, nil
	return todo, executed
}
