package link

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/chordkv/chord/rpc/internal/wire"
)

// In a large ring, a server sends a few small writes to each of many peers. A frames connection for each peer would cost
// far more than those writes, and would double the server's connections. Such calls therefore use a stream on the gRPC
// connection, until a frames connection would have paid off. Large calls, and calls whose replies may be large, never use
// that stream, because pings and ring maintenance would wait behind them.
//
// A call on the frames connection may overtake an earlier one on the gRPC connection. Callers cannot rely on the order
// of concurrent calls anyway, because each of them may fail and be retried.

const (
	// maxShared is the cost of the calls that may use the gRPC connection. A call costs its bytes plus sharedCallCost.
	maxShared, sharedCallCost = 32 << 10, 128
	// sharedIdleTime ends a stream on the gRPC connection before it causes keepalive pings.
	sharedIdleTime = keepaliveTime * 2 / 5
	// framesIdleTime closes the frames connections that a burst of calls has opened.
	framesIdleTime = time.Minute
)

// sharing is the state of a batcher that can do without a connection of its own.
type sharing[C batchCall, R batchReply] struct {
	shared *batcher[C, R] // uses the gRPC connection; nil if the batcher has no such alternative
	cost   atomic.Int64   // of the calls given to shared; above maxShared, the batcher uses its own stream

	// While sparing is set, the stream ends after it has been unused for between one and two times idleTime.
	sparing  *atomic.Bool // may be nil
	idleTime time.Duration
}

// SpareConnections makes the link avoid frames connections, and close the idle ones, whenever the flag is set. Call it
// before Ops and Records.
func (l *Link) SpareConnections(flag *atomic.Bool) { l.sparing = flag }

// batcherOf returns the batcher for a Batch method.
func batcherOf[C, R any, CP interface {
	wire.Item[C]
	batchCall
}, RP wire.Item[R]](l *Link, sizes prometheus.Observer, method string) *batcher[CP, RP] {
	with := func(useFrames bool, idleTime time.Duration) *batcher[CP, RP] {
		b := batcherFor[C, R, CP, RP](l, sizes, func(ctx context.Context) (grpc.ClientStream, error) { return l.stream(ctx, method, useFrames) })
		b.sparing, b.idleTime = l.sparing, idleTime
		return b
	}
	b := with(true, framesIdleTime)
	if l.sparing != nil {
		b.shared = with(false, sharedIdleTime)
	}
	return b
}

// carrier returns the batcher for n calls of the given total size.
func (b *batcher[C, R]) carrier(n, bytes int, call func(i int) C) *batcher[C, R] {
	if b.shared == nil || b.cost.Load() > maxShared {
		return b
	}
	small := b.sparing.Load()
	for i := 0; small && i < n; i++ {
		small = call(i).SmallReply()
	}
	if small && b.cost.Add(int64(bytes+n*sharedCallCost)) <= maxShared {
		return b.shared
	}
	b.cost.Store(maxShared + 1)
	return b
}

// retire gives up the outlet if no call has used it since the previous check, and reports whether it has. The next call
// then opens a new stream. Only the sender goroutine calls it.
func (b *batcher[C, R]) retire(o *outlet[C, R]) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	unused := o.messages == o.checked && !o.busy && len(b.sent)+len(b.queue) == 0
	o.checked = o.messages
	if !unused || !b.sparing.Load() {
		return false
	}
	b.out, b.conn, b.running, b.awaited = nil, nil, false, 0
	b.cost.Store(0)
	return true
}
