package server

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/rpc/internal/gate"
)

// A plain client is one that calls over HTTP/2, and so can have a thousand messages in transit on each connection. Its
// large messages share largeValues with the frames streams of Go clients.

// largeShare is one connection's part of the memory for the large values in one direction. A connection takes at most
// half of that memory, or a single message, so a client that stalls leaves room for the others.
type largeShare struct {
	all transferMemory
	own *semaphore.Weighted
}

func newLargeShare(all transferMemory) largeShare {
	return largeShare{all, semaphore.NewWeighted(int64(all.size) * minLargeValues / 2)}
}

// weights returns what a message counts for its connection and for the server. A transaction or a batch can be several
// times as large as a value, and then leaves room for only one value beside it.
func (l largeShare) weights(bytes int) (own, all int64) {
	value := int64(l.all.size)
	return min(int64(bytes), value*minLargeValues/2), min(int64(bytes), value*(minLargeValues-1))
}

// tryAcquire takes the memory for a message if that needs no wait.
func (l largeShare) tryAcquire(bytes int) bool {
	own, all := l.weights(bytes)
	if acquired := l.own.TryAcquire(own); !acquired {
		return false
	}
	acquired := l.all.free.TryAcquire(all)
	if !acquired {
		l.own.Release(own)
	}
	return acquired
}

// acquire waits for the memory for a message. It queues behind the connection's other messages first, so that the
// connections take turns.
func (l largeShare) acquire(ctx context.Context, bytes int) error {
	own, all := l.weights(bytes)
	if err := l.own.Acquire(ctx, own); err != nil {
		return err
	}
	err := l.all.await(ctx, all)
	if err != nil {
		l.own.Release(own)
	}
	return err
}

func (l largeShare) release(bytes int) {
	own, all := l.weights(bytes)
	l.all.free.Release(all)
	l.own.Release(own)
}

const (
	// A connection has stalled if it moves fewer than stallBytes in stallTime. Pings alone stay below that.
	stallTime  = 4 * time.Second
	stallBytes = 1 << 10
	// minMessageRate, in bytes per second, exposes a message that has stalled on a connection with other traffic.
	minMessageRate = 2 << 10
	// stallTick is the interval of the checks. They are counted, so that a pause of the server is not held against a client.
	stallTick = time.Second
)

// disconnectIfStalled guards the memory that a message of a plain client holds, until stop is called. While scarce
// reports that others need that memory, it closes the connection of ctx if that has stalled for the time patience, or
// if the message has taken transitTimeout longer than minMessageRate allows. Ending only the RPC would not free a
// response that gRPC has queued.
//
// It does not guard in-process connections, or those of a server with custom credentials.
func disconnectIfStalled(ctx context.Context, bytes int, patience time.Duration, scarce func() bool) (stop func()) {
	conn := gate.ClientConnOf(ctx)
	if conn == nil {
		return func() {}
	}
	var (
		mu          sync.Mutex
		timer       *time.Timer // nil once stopped
		held, quiet time.Duration
	)
	longest, moved := transitTimeout+time.Duration(bytes/minMessageRate)*time.Second, conn.Moved()
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(stallTick, func() {
		mu.Lock()
		defer mu.Unlock()
		held, quiet = held+stallTick, quiet+stallTick
		if now := conn.Moved(); now-moved >= stallBytes {
			moved, quiet = now, 0
		}
		switch {
		case timer == nil:
		case (quiet >= patience || held >= longest) && scarce():
			_ = conn.Close() // it fails only if the connection is closed already
		default:
			timer.Reset(stallTick)
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		if timer != nil {
			timer.Stop()
			timer = nil
		}
	}
}
