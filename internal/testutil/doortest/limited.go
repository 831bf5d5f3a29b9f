package doortest

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/chordkv/chord/node"
)

// Limited is a door.Local with a finite capacity, which a server in virtual time otherwise lacks. Operations queue in
// the order of their arrival.
type Limited struct {
	Core  *node.Process
	PerOp time.Duration

	mu              sync.Mutex
	free            time.Time // when the queue will be empty
	ops, goroutines int       // see Peak
}

// Peak returns the most operations that have been in the queue, and the most goroutines that the program has had.
func (l *Limited) Peak() (ops, goroutines int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ops, l.goroutines
}

// Enqueue returns the time after which so many new operations have left the queue.
func (l *Limited) Enqueue(ops int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	wait := max(time.Until(l.free), 0) + time.Duration(ops)*l.PerOp
	l.free, l.ops, l.goroutines = time.Now().Add(wait), max(l.ops, int(wait/l.PerOp)), max(l.goroutines, runtime.NumGoroutine())
	return wait
}

// Do implements door.Local.
func (l *Limited) Do(ctx context.Context, op node.Op) (node.Result, error) {
	time.Sleep(l.Enqueue(1))
	return l.Core.Do(ctx, op)
}

// DoEach implements door.Local.
func (l *Limited) DoEach(ctx context.Context, ops []node.Op, answer func(int, node.Result, error)) {
	time.AfterFunc(l.Enqueue(len(ops)), func() { l.Core.DoEach(ctx, ops, answer) })
}
