package server

import (
	"context"
	"fmt"
	"runtime"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/stats"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/metrics"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// initialResponseSize is how long an answer is taken to be at most before a caller has had any.
const initialResponseSize = 256 << 10

// unread is the answers of a service that its callers have not read. A caller, which is a connection, has to wait with
// further calls when it holds half of what is free: so one that does not read stops itself, and however many of them
// there are, they leave as much to the next caller as each of them has. ReplicaService has bytes of its own, because
// what KVService answers may wait for it.
type unread struct {
	limit int // bytes
	count metrics.Counter
	mu    sync.Mutex
	bytes int
}

// backlog is the part of one caller. A nil one, of services whose answers are small, is not counted.
type backlog struct {
	all      *unread
	released sync.Cond // bytes. One who waits is woken, and wakes the next
	bytes    int
	expected int  // that an answer has, by the latest ones
	ended    bool // the connection is closed, and with it went whatever was not read
}

// available returns how many bytes more the caller may hold. The caller holds the lock.
func (b *backlog) available() int { return (b.all.limit-b.all.bytes)/2 - b.bytes }

// enter waits until there is room for the answers to the next calls, and returns how many of them may begin, at least
// one, and how many bytes are held for each that reads until its answer is there. Who holds nothing need not wait, and
// nobody for writes, whose answers are small.
func (b *backlog) enter(ctx context.Context, calls int, reads func(i int) bool) (admitted, each int, err error) {
	if b == nil {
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

// admit returns how many calls there is room for, and holds that. The caller holds the lock.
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

// reserve holds so many bytes for an answer that is there already. It reports whether there was room.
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

// hold counts so many bytes more, or less.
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

// answered has answers, the longest of which is that long, take the place of what was held for them.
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

// caller is a connection.
type caller struct{ kv, replica backlog }

type callerKey struct{}

// backlogOf returns that of the caller for a method whose answers may be large, else nil.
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
		chordv1.ReplicaService_Outline_FullMethodName, chordv1.ReplicaService_Name_FullMethodName:
		return &c.replica
	}
	return nil
}

// callers is the stats.Handler that knows when connections begin and end.
type callers struct {
	kv, replica unread
	expected    int // bytes of an answer, before a caller has had any
}

func newCallers(opts ServerOptions, longestValue int) *callers {
	return &callers{
		kv: unread{limit: opts.MaxUnread, count: metrics.Into(opts.Metrics)}, replica: unread{limit: opts.MaxUnread, count: metrics.Into(opts.Metrics)},
		expected: max(min(longestValue, initialResponseSize), 1),
	}
}

func (c *callers) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context {
	began := &caller{kv: backlog{all: &c.kv, expected: c.expected}, replica: backlog{all: &c.replica, expected: c.expected}}
	began.kv.released.L, began.replica.released.L = &c.kv.mu, &c.replica.mu
	return context.WithValue(ctx, callerKey{}, began)
}

func (c *callers) HandleConn(ctx context.Context, s stats.ConnStats) {
	if _, ok := s.(*stats.ConnEnd); ok {
		caller := ctx.Value(callerKey{}).(*caller)
		caller.kv.end()
		caller.replica.end()
	}
}

func (c *callers) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

func (c *callers) HandleRPC(context.Context, stats.RPCStats) {}

// countedAnswer is a message that counts in a backlog until it is sent.
type countedAnswer struct {
	message any
	backlog *backlog
	held    int // until it is encoded
}

// encoded counts the bytes that the message has now.
func (a countedAnswer) encoded(bytes int) {
	if a.held > 0 {
		a.backlog.answered(a.held, bytes, bytes)
	} else {
		a.backlog.hold(bytes)
	}
}

// answerCodec is the codec of a server: it has answers count as soon as they are encoded.
type answerCodec struct{ wire.Codec }

// Marshal implements encoding.CodecV2.
func (c answerCodec) Marshal(v any) (mem.BufferSlice, error) {
	if answer, counts := v.(countedAnswer); counts {
		return wire.EncodeIn(answer.message, answer.pool)
	}
	return c.Codec.Marshal(v)
}

// pool counts the message and returns where its buffer comes from. A message without a buffer of a pool has size 0 here
// and does not count: nobody would say when it is sent, and gRPC takes no more than some 64 KiB of them a stream.
func (a countedAnswer) pool(size int) mem.BufferPool {
	a.encoded(size)
	if size == 0 {
		return nil
	}
	return newCountedPool(a.backlog, size)
}

// countedStream is a stream whose answers count, also those for which nothing was held.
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

// countedPool takes back the buffer of a message that was sent.
type countedPool struct {
	mem.BufferPool
	backlog   *backlog
	bytes     int
	forgotten runtime.Cleanup
}

// newCountedPool returns the pool for the buffer of one message, which counts already. gRPC forgets the message,
// without a Put, if the caller ends the stream at that moment: then it counts until the garbage is collected.
func newCountedPool(b *backlog, bytes int) *countedPool {
	p := &countedPool{BufferPool: mem.DefaultBufferPool(), backlog: b, bytes: bytes}
	p.forgotten = runtime.AddCleanup(p, func(bytes int) { b.hold(-bytes) }, bytes)
	return p
}

func (p *countedPool) Put(buf *[]byte) {
	p.forgotten.Stop()
	p.backlog.hold(-p.bytes)
	p.BufferPool.Put(buf)
}
