package server

import (
	"context"
	"fmt"
	"runtime"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/stats"

	"github.com/chordkv/chord/internal/load"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/metrics"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// initialResponseSize is the most that is reserved for a response before the connection has had any.
const initialResponseSize = 256 << 10

// unread limits the total bytes of one service's responses that callers have not read yet.
//
// Each connection may hold at most half of the bytes that are still free, and its further reads wait. A caller that
// stops reading therefore blocks only itself. However many callers stop reading, the next caller can still get as many
// bytes as the last of them holds. ReplicaService has a separate limit, because the responses of KVService can depend
// on its responses.
type unread struct {
	limit int // bytes
	count metrics.Counter
	mu    sync.Mutex
	bytes int
}

// backlog is one connection's share of an unread. A nil backlog counts nothing, and is used for methods with small
// responses.
type backlog struct {
	all      *unread
	released sync.Cond // signaled when bytes decreases; each waiter that wakes up signals the next
	bytes    int
	expected int  // estimated size of the next response, from the recent ones
	ended    bool // the connection is closed, and its unread responses are gone
}

// available returns how many more bytes the connection may hold. The caller holds the lock.
func (b *backlog) available() int { return (b.all.limit-b.all.bytes)/2 - b.bytes }

// enter waits until at least one of the next calls may start, and reserves room for the responses. reads reports
// whether call i is a read. enter returns the number of calls that may start, and the bytes reserved for each read
// among them.
//
// Writes reserve nothing, because their responses are small. A connection that holds nothing may always start one read,
// so that it cannot starve.
func (b *backlog) enter(ctx context.Context, calls int, reads func(i int) bool) (admitted, each int, err error) {
	writes := 0
	for writes < calls && !reads(writes) {
		writes++
	}
	if b == nil || writes == calls {
		return calls, 0, nil
	}
	b.all.mu.Lock()
	defer b.all.mu.Unlock()
	admitted = b.admit(calls, reads)
	if admitted > 0 {
		return admitted, b.expected, nil
	}
	b.all.count.Slowed()
	defer frames.Hold(ctx)()
	defer context.AfterFunc(ctx, func() {
		b.all.mu.Lock()
		defer b.all.mu.Unlock()
		b.released.Broadcast()
	})()
	for admitted == 0 && ctx.Err() == nil {
		b.released.Wait()
		admitted = b.admit(calls, reads)
	}
	b.released.Signal()
	if admitted == 0 {
		return 0, 0, fmt.Errorf("wait for the caller to read earlier responses: %w", ctx.Err())
	}
	return admitted, b.expected, nil
}

// admit reserves room for as many of the calls as fit, and returns their number. The caller holds the lock.
func (b *backlog) admit(calls int, reads func(i int) bool) (admitted int) {
	fit, held := b.available()/b.expected, 0
	if b.bytes == 0 {
		fit = max(fit, 1)
	}
	for ; admitted < calls; admitted++ {
		if reads(admitted) {
			if held >= fit {
				break
			}
			held++
		}
	}
	b.add(held * b.expected)
	return admitted
}

// reserve reserves room for a response whose size is already known. It does not wait, and reports whether there was
// room.
func (b *backlog) reserve(bytes int) bool {
	if b == nil {
		return true
	}
	b.all.mu.Lock()
	defer b.all.mu.Unlock()
	if b.bytes > 0 && b.available() < bytes {
		b.all.count.Slowed()
		return false
	}
	b.add(bytes)
	return true
}

// exceeded reports whether the connections together hold more than the limit.
func (b *backlog) exceeded() bool {
	b.all.mu.Lock()
	defer b.all.mu.Unlock()
	return b.all.bytes > b.all.limit
}

// hold adds bytes to the backlog. A negative number releases bytes.
func (b *backlog) hold(bytes int) {
	if b == nil || bytes == 0 {
		return
	}
	b.all.mu.Lock()
	defer b.all.mu.Unlock()
	b.add(bytes)
}

func (b *backlog) add(bytes int) {
	if b.ended {
		return
	}
	b.bytes += bytes
	b.all.bytes += bytes
	b.all.count.Holds(bytes)
	if bytes < 0 {
		b.released.Signal()
	}
}

// answered replaces a reservation of held bytes with the actual size of the responses. longest is the size of the
// largest response, and updates the estimate for the next ones.
func (b *backlog) answered(held, bytes, longest int) {
	if b == nil {
		return
	}
	b.all.mu.Lock()
	defer b.all.mu.Unlock()
	if held > 0 {
		b.expected = max(longest, b.expected-b.expected/4, 1)
	}
	b.add(bytes - held)
}

func (b *backlog) end() {
	b.all.mu.Lock()
	defer b.all.mu.Unlock()
	b.add(-b.bytes)
	b.ended = true
}

// caller holds the shares of one connection.
type caller struct {
	kv, replica backlog
	admission   load.Client // of its unary RPCs

	requests, responses largeShare
	buffered            int64 // its part of requestBuffers, whose lock guards it

	connected    context.Context // ends with the connection
	disconnected context.CancelFunc
}

type callerKey struct{}

// callerOf returns the connection of an RPC.
func callerOf(ctx context.Context) *caller { return ctx.Value(callerKey{}).(*caller) }

// backlogOf returns the connection's backlog for a method whose responses can be large, and nil for other methods.
func backlogOf(ctx context.Context, method string) *backlog {
	c, _ := ctx.Value(callerKey{}).(*caller)
	if c == nil {
		return nil
	}
	switch method {
	case chordv1.KVService_Get_FullMethodName, chordv1.KVService_Batch_FullMethodName,
		chordv1.KVService_Watch_FullMethodName, chordv1.KVService_WatchPrefix_FullMethodName:
		return &c.kv
	case chordv1.ReplicaService_Grant_FullMethodName, chordv1.ReplicaService_Batch_FullMethodName, chordv1.ReplicaService_List_FullMethodName,
		chordv1.ReplicaService_Outline_FullMethodName, chordv1.ReplicaService_Name_FullMethodName, chordv1.ExchangeService_Borrow_FullMethodName:
		return &c.replica
	}
	return nil
}

// callers is a stats.Handler that creates the backlogs of each connection, and releases them when it closes.
type callers struct {
	kv, replica unread
	expected    int // initial estimate of a response's size
	admission   *load.Admission
	large       largeValues
}

func newCallers(opts ServerOptions, longestValue int, admission *load.Admission, large largeValues) *callers {
	return &callers{
		kv: unread{limit: opts.MaxUnread, count: metrics.Into(opts.Metrics)}, replica: unread{limit: opts.MaxUnread, count: metrics.Into(opts.Metrics)},
		expected: max(min(longestValue, initialResponseSize), 1), admission: admission, large: large,
	}
}

func (c *callers) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context {
	began := &caller{kv: backlog{all: &c.kv, expected: c.expected}, replica: backlog{all: &c.replica, expected: c.expected}}
	began.kv.released.L, began.replica.released.L = &c.kv.mu, &c.replica.mu
	began.admission = c.admission.NewClient(load.Tolerance(load.UsualTimeout))
	began.requests, began.responses = newLargeShare(c.large.fromClients), newLargeShare(c.large.toClients)
	began.connected, began.disconnected = context.WithCancel(context.Background())
	return context.WithValue(ctx, callerKey{}, began)
}

func (c *callers) HandleConn(ctx context.Context, s stats.ConnStats) {
	if _, ok := s.(*stats.ConnEnd); ok {
		caller := callerOf(ctx)
		caller.disconnected()
		caller.kv.end()
		caller.replica.end()
	}
}

func (c *callers) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

func (c *callers) HandleRPC(context.Context, stats.RPCStats) {}

// countedAnswer is a response that counts toward a backlog until it has been sent.
type countedAnswer struct {
	message any
	backlog *backlog
	held    int    // bytes reserved for the response until it is encoded
	sent    func() // releases any other memory of the response; may be nil
}

// encoded replaces the response's reservation with its encoded size.
func (a countedAnswer) encoded(bytes int) {
	if a.held > 0 {
		a.backlog.answered(a.held, bytes, bytes)
	} else {
		a.backlog.hold(bytes)
	}
}

// answerCodec is the server's codec. It adds a countedAnswer to its backlog as soon as it is encoded.
type answerCodec struct{ wire.Codec }

// Marshal implements encoding.CodecV2.
func (c answerCodec) Marshal(v any) (mem.BufferSlice, error) {
	if answer, counts := v.(countedAnswer); counts {
		return wire.EncodeIn(answer.message, answer.pool)
	}
	return c.Codec.Marshal(v)
}

// pool counts the response, and returns the pool for its buffer.
//
// size is 0 for a response that is too small for a pooled buffer. Such a response is not counted, because gRPC does not
// report when it has been sent. That is safe, because gRPC buffers only about 64 KiB of them per stream.
func (a countedAnswer) pool(size int) mem.BufferPool {
	a.encoded(size)
	if size == 0 {
		a.release(0)
		return nil
	}
	a.message = nil // only the buffer needs to stay in memory
	return newCountedPool(a, size)
}

// release frees what a response of the given encoded size holds.
func (a countedAnswer) release(bytes int) {
	a.backlog.hold(-bytes)
	if a.sent != nil {
		a.sent()
	}
}

// countedStream counts every response on a stream toward a backlog, including those without a reservation.
type countedStream struct {
	grpc.ServerStream
	backlog *backlog
}

func (s countedStream) SendMsg(m any) error {
	if _, counts := m.(countedAnswer); !counts {
		m = countedAnswer{message: m, backlog: s.backlog}
	}
	return s.ServerStream.SendMsg(m)
}

// countedPool releases a response's bytes from its backlog when gRPC returns the buffer after sending.
type countedPool struct {
	mem.BufferPool
	answer    countedAnswer
	bytes     int
	forgotten runtime.Cleanup
}

// newCountedPool returns the pool for one response that has already been counted. If the caller ends the stream at the
// wrong moment, gRPC drops the buffer without calling Put. A cleanup then releases the bytes at the next garbage
// collection.
func newCountedPool(a countedAnswer, bytes int) *countedPool {
	p := &countedPool{BufferPool: wire.Buffers, answer: a, bytes: bytes}
	p.forgotten = runtime.AddCleanup(p, a.release, bytes)
	return p
}

func (p *countedPool) Put(buf *[]byte) {
	p.forgotten.Stop()
	p.answer.release(p.bytes)
	p.BufferPool.Put(buf)
}
