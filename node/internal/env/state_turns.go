package env

import (
	"slices"
	"sync"
)

// turns is a first-come, first-served semaphore whose limit can change.
type turns struct {
	mu    sync.Mutex
	queue []*turn // the tasks that have their turn, followed by those that wait
}

type turn struct{ wake func() } // wake is nil once the turn has begun

// join adds a task to the queue, and returns the wake functions of the tasks whose turns begin.
func (q *turns) join(t *turn, limit int) []func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queue = append(q.queue, t)
	return q.admit(limit)
}

// leave is like join, but removes a task, whether or not its turn has begun.
func (q *turns) leave(t *turn, limit int) []func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queue = slices.DeleteFunc(q.queue, func(other *turn) bool { return other == t })
	return q.admit(limit)
}

func (q *turns) admit(limit int) (wakes []func()) {
	for _, t := range q.queue[:min(limit, len(q.queue))] {
		if t.wake != nil {
			wakes, t.wake = append(wakes, t.wake), nil
		}
	}
	return wakes
}
