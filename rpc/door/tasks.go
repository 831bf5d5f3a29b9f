package door

import (
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// Tasks is like a sync.WaitGroup, but propagates panics. If a task panics, the panic is raised again in the
// connection's goroutine. The panic then closes only that connection instead of crashing the server.
type Tasks struct {
	group sync.WaitGroup
	bug   atomic.Pointer[string]
}

// Go runs a task in a new goroutine.
func (t *Tasks) Go(task func()) {
	t.group.Go(func() {
		defer t.Catch()
		task()
	})
}

// Catch recovers a panic and saves it for [Tasks.Check]. It must be called with defer.
func (t *Tasks) Catch() {
	if p := recover(); p != nil {
		bug := fmt.Sprintf("%v\n%s", p, debug.Stack())
		t.bug.CompareAndSwap(nil, &bug)
	}
}

// Check panics if a task has panicked.
func (t *Tasks) Check() {
	if bug := t.bug.Load(); bug != nil {
		panic(*bug)
	}
}

// Wait waits for all tasks, and panics if one of them has panicked.
func (t *Tasks) Wait() {
	t.group.Wait()
	t.Check()
}
