package door

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

const (
	errCommandsBusy limitError = "this server's memory for large commands is in use by other clients; the command was not executed"
	errIncomplete   limitError = "the command is incomplete, and other clients are waiting for its memory"
)

func errCommandSize(limit int) limitError {
	return limitError(fmt.Sprintf("the command is larger than this server's limit of %d bytes; split it into smaller commands", limit))
}

// commandBudget is the memory for large commands. The size of a command with many arguments is unknown until its end,
// so a connection may have to wait for more memory while it holds some. Such connections are served before the others,
// and one of them fails at once if they can only wait for each other.
type commandBudget struct {
	size int

	mu    sync.Mutex
	used  int
	queue []*commandWaiter
}

type commandWaiter struct {
	has, more int
	result    chan error // buffered
}

// take reserves more bytes for a command that already holds some. An error is a limitError.
func (b *commandBudget) take(ctx context.Context, has, more int) error {
	if has+more > b.size {
		return errCommandSize(b.size)
	}
	w := &commandWaiter{has: has, more: more, result: make(chan error, 1)}
	b.mu.Lock()
	b.queue = append(b.queue, w)
	b.wake()
	b.mu.Unlock()
	select {
	case err := <-w.result:
		return err
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.queue, w); i >= 0 {
		b.answer(i, errCommandsBusy)
		b.wake()
	}
	return <-w.result
}

func (b *commandBudget) release(bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= bytes
	b.wake()
}

// contended reports whether a connection is waiting for memory.
func (b *commandBudget) contended() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.queue) > 0
}

// wake serves the waiters for which there is room. The caller holds the lock.
func (b *commandBudget) wake() {
	blocked, smallest := 0, -1 // of the waiters that hold memory and do not fit
	for i := 0; i < len(b.queue); i++ {
		switch w := b.queue[i]; {
		case w.has == 0:
		case b.used+w.more <= b.size:
			b.answer(i, nil)
			i--
		default:
			if blocked += w.has; smallest < 0 || w.has <= b.queue[smallest].has {
				smallest = i
			}
		}
	}
	if blocked > 0 {
		if blocked == b.used { // no running command will release memory
			b.answer(smallest, errCommandsBusy)
		}
		return
	}
	for len(b.queue) > 0 && b.used+b.queue[0].more <= b.size {
		b.answer(0, nil)
	}
}

// answer removes a waiter from the queue, and grants its memory if err is nil. The caller holds the lock.
func (b *commandBudget) answer(i int, err error) {
	w := b.queue[i]
	if err == nil {
		b.used += w.more
	}
	w.result <- err
	b.queue = slices.Delete(b.queue, i, i+1)
}
