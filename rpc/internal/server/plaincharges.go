package server

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/rpc/internal/wire"
)

// A plain client's request is charged by its length:
//
//   - A message of up to smallRequest bytes is read at once, and never waits for larger ones.
//   - A message that fits in the stream's flow-control window arrives whether the server reads it or not. It counts
//     against requestBuffers.
//   - A longer message waits unread for largeValues.fromClients. Its window counts against requestBuffers meanwhile.
//     If it then arrives slowly, it moves to requestBuffers entirely, so that it does not hold up faster clients.

// bufferCeiling is the level up to which a request may fill requestBuffers, as a multiple of ServerOptions.MaxLoad.
// chordd sets that to 1/32 of its memory.
type bufferCeiling int64

const (
	// slowUploadCeiling leaves room for the windows of the requests that wait.
	slowUploadCeiling bufferCeiling = 6
	// newCallCeiling leaves a small server the memory for its caches and its other budgets.
	newCallCeiling bufferCeiling = 10
	// openStreamCeiling is higher, because refusing a later message of a stream ends the stream. The streams that are
	// open can therefore wait while new calls are refused.
	openStreamCeiling bufferCeiling = 12
)

// slowUpload is how long a request may hold memory for large values while it is arriving.
const slowUpload = 500 * time.Millisecond

// requestCharge is the memory of one request.
type requestCharge struct {
	buffers *requestBuffers
	from    *caller
	size    int
	large   atomic.Bool // it counts against largeValues.fromClients, and not against buffers
}

// chargeKey is the context key of a unary RPC's requestCharge.
type chargeKey struct{}

// chargeRequest waits for the memory for a request of the given size.
func (s *Server) chargeRequest(ctx context.Context, size int, ceiling bufferCeiling) (*requestCharge, error) {
	c := &requestCharge{buffers: s.buffers, from: callerOf(ctx), size: size}
	buffered := min(size, c.buffers.window)
	reserved := c.buffers.reserve(c.from, buffered, ceiling)
	if !reserved {
		c.buffers.refused.Store(new(time.Now()))
		s.admission.NoteRefused(1)
		return nil, wire.ErrOverloaded
	}
	if size == buffered {
		return c, nil
	}
	defer c.buffers.release(c.from, buffered)
	if err := c.from.requests.acquire(ctx, size); err != nil {
		return nil, err
	}
	c.large.Store(true)
	return c, nil
}

// yieldIfSlow moves a large request to the buffers if it has not arrived after slowUpload, as soon as they have room.
func (c *requestCharge) yieldIfSlow() (arrived func()) {
	if !c.large.Load() {
		return func() {}
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for moved := false; !moved; {
			select {
			case <-stop:
				return
			case <-time.After(slowUpload):
				moved = c.buffers.reserve(c.from, c.size, slowUploadCeiling)
			}
		}
		c.large.Store(false)
		c.from.requests.release(c.size)
	}()
	return func() {
		close(stop)
		<-stopped
	}
}

// scarce reports whether others need the request's memory.
func (c *requestCharge) scarce() bool {
	if c.large.Load() {
		return c.from.requests.all.scarce()
	}
	refused := c.buffers.refused.Load()
	return refused != nil && time.Since(*refused) <= stallTick
}

func (c *requestCharge) release() {
	if c.large.Load() {
		c.from.requests.release(c.size)
		return
	}
	c.buffers.release(c.from, c.size)
}

// requestBuffers counts the requests that are arriving or waiting. A client can send one flow-control window for each
// RPC without the server's consent. Waiting would not free those bytes, so a request that does not fit is refused.
type requestBuffers struct {
	window  int                       // of a stream
	load    int64                     // the unit of bufferCeiling
	refused atomic.Pointer[time.Time] // when the latest request was refused

	mu    sync.Mutex
	bytes int64
}

// reserve adds bytes to those that a connection holds, if they fit. A connection leaves the others a sixteenth of what
// they have not used.
func (b *requestBuffers) reserve(from *caller, bytes int, ceiling bufferCeiling) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	others := b.bytes - from.buffered
	if from.buffered+int64(bytes) > (b.load*int64(ceiling)-others)/16*15 {
		return false
	}
	from.buffered += int64(bytes)
	b.bytes += int64(bytes)
	return true
}

func (b *requestBuffers) release(from *caller, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	from.buffered -= int64(bytes)
	b.bytes -= int64(bytes)
}
