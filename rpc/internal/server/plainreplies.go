package server

import (
	"context"
	"fmt"
	"sync"

	"google.golang.org/grpc"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// A backlog admits a read by an estimate, and always admits one for each connection, so it does not bound the responses
// of plain clients. A response that exceeds the limit of its service therefore needs largeValues.toClients. Its size is
// only known once it has been read. If there is no memory for it, the server drops it, and reads it again when there is.

// smallResponse is the size up to which a response never waits for larger ones.
const smallResponse = 32 << 10

// tryRespond finds memory for a response of the given size without waiting. The backlog must count the response already.
// If sent is not nil, the caller must call it when the response has been sent or dropped.
func tryRespond(ctx context.Context, unread *backlog, size int) (sent func(), ok bool) {
	if size <= smallResponse || !unread.exceeded() {
		return nil, true
	}
	if acquired := callerOf(ctx).responses.tryAcquire(size); !acquired {
		return nil, false
	}
	return holdResponse(ctx, size), true
}

// readWithMemory waits for the memory for a response that tryRespond has refused, and then reads the response again. It
// starts over if the response has outgrown that memory meanwhile. Unless there is an error, the caller must call sent.
func readWithMemory[R any](ctx context.Context, size int, read func() (R, error), sizeOf func(R) int) (_ R, sent func(), _ error) {
	var none R
	memory, held := callerOf(ctx).responses, 0
	defer func() { memory.release(held) }()
	// Bound: the size at least doubles in each round.
	for {
		if err := memory.acquire(ctx, size); err != nil {
			return none, nil, fmt.Errorf("wait for the memory for a large response: %w", err)
		}
		held = size
		response, err := read()
		if err != nil {
			return none, nil, err
		}
		held = 0
		actual := sizeOf(response)
		if actual < 2*size {
			return response, holdResponse(ctx, size), nil
		}
		memory.release(size)
		size = actual
	}
}

// holdResponse guards the memory that a response has acquired, and returns the function that releases it. The end of
// the connection does so too, because gRPC then drops its buffers without notice.
func holdResponse(ctx context.Context, size int) (sent func()) {
	c := callerOf(ctx)
	stop := disconnectIfStalled(ctx, size, stallTime, c.responses.all.scarce)
	release := sync.OnceFunc(func() {
		stop()
		c.responses.release(size)
	})
	forget := context.AfterFunc(c.connected, release)
	return func() {
		forget()
		release()
	}
}

// answerRead executes a unary RPC that has a backlog, and returns its response with the memory for it. Unless there
// is an error, the response takes over the reserved bytes.
func (s *Server) answerRead(ctx context.Context, request any, handler grpc.UnaryHandler, unread *backlog, reserved int) (any, error) {
	answer, err := handler(ctx, request)
	if err != nil {
		return nil, err
	}
	size := repeatableSize(answer)
	if size <= smallResponse || !gate.IsClient(s.gate.Caller(ctx)) {
		return countedAnswer{answer, unread, reserved, nil}, nil
	}
	unread.hold(size - reserved)
	if sent, ok := tryRespond(ctx, unread, size); ok {
		return countedAnswer{answer, unread, size, sent}, nil
	}
	unread.hold(reserved - size)
	s.count.Slowed()
	answer, sent, err := readWithMemory(ctx, size, func() (any, error) { return handler(ctx, request) }, repeatableSize)
	if err != nil {
		return nil, err
	}
	return countedAnswer{answer, unread, reserved, sent}, nil
}

// repeatableSize returns the size of the response to a client's read, and 0 for any other message.
func repeatableSize(answer any) int {
	switch m := answer.(type) {
	case *chordv1.GetResponse:
		return len(m.GetValue())
	case *chordv1.ListResponse:
		return m.SizeVT()
	}
	return 0
}

// answerPlain is answerValue for the stream of a plain client.
func (k *opStream) answerPlain(entered entry, call *wire.OpCall, reply wire.OpReply) {
	post := func(reply wire.OpReply, sent func()) {
		answer := entered.answerOp(call, reply)
		answer.sent = sent
		k.replies.post(answer)
	}
	unread, size := k.replies.unread, reply.Size()
	unread.hold(size - entered.reserved)
	defer unread.hold(entered.reserved - size) // by then, post has counted the reply
	if sent, ok := tryRespond(k.ctx, unread, size); ok {
		post(reply, sent)
		return
	}
	k.s.count.Slowed()
	go func() {
		ctx, cancel := k.s.bounded(k.ctx, call.Timeout)
		defer cancel()
		read := func() (wire.OpReply, error) { return k.execute(ctx, call), nil }
		reply, sent, err := readWithMemory(ctx, size, read, func(r wire.OpReply) int { return r.Size() })
		if err != nil {
			reply = wire.Failed(err)
		}
		post(reply, sent)
	}()
}
