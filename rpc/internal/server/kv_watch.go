package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/client"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// forwardedKey is the metadata key that marks a forwarded watch. The owner then reports only the size of a value above
// smallResponse, and the forwarding server reads the value once it has the memory. Older owners ignore the key.
const forwardedKey = "chord-forwarded-watch"

const (
	// A watch tries maxValueReads times to read a large value, which together outlasts a failover.
	maxValueReads  = 30
	valueReadPause = 500 * time.Millisecond
)

// errValueDropped interrupts a watch that has to read a value by itself.
var errValueDropped = errors.New("the watch has no memory for the value")

// ForwardWatches makes the Server follow the keys of other owners with c, on behalf of plain gRPC clients. c must be a
// client of this server with Here. Call ForwardWatches before Serve. The Server closes c when it stops.
func (i internals) ForwardWatches(c *client.Client) { i.s.forwarder = c }

func (s *Server) closeForwarder() {
	if s.forwarder != nil {
		_ = s.forwarder.Close() // its errors are those of connections that end anyway
	}
}

// Watch implements KVService. It has no deadline, because the key may never change.
func (k kvService) Watch(m *chordv1.WatchRequest, stream chordv1.KVService_WatchServer) error {
	ctx := stream.Context()
	by := k.s.gate.Caller(ctx)
	if err := k.s.checkOp(by, node.Op{Kind: node.OpGet, Key: m.GetKey()}, nil); err != nil {
		return err
	}
	if k.s.draining.Load() {
		return node.ErrNotReady
	}
	_, end, err := k.s.accounts.open(by, forWatch)
	if err != nil {
		return err
	}
	defer end()
	w := &keyWatch{
		s: k.s, stream: stream, unread: backlogOf(ctx, chordv1.KVService_Watch_FullMethodName),
		key: m.GetKey(), after: wire.VersionFromProto(m.GetAfter()),
		mayForward: k.s.forwarder != nil && !findsOwners(ctx),
		sizesOnly:  len(metadata.ValueFromIncomingContext(ctx, forwardedKey)) > 0,
	}
	return k.s.watch(stream, w.run)
}

// findsOwners reports whether the caller is a Go client, which moves its watch to the key's owner after NOT_OWNER. Every
// release of that client names its cluster, except on a connection to a server in its own program.
func findsOwners(ctx context.Context) bool {
	from, ok := peer.FromContext(ctx)
	return self.NamesCluster(ctx) || ok && from.Addr.Network() == "bufconn"
}

// keyWatch serves one call of KVService.Watch.
type keyWatch struct {
	s          *Server
	stream     chordv1.KVService_WatchServer
	unread     *backlog
	key        []byte
	mayForward bool
	sizesOnly  bool // the caller is a forwarding server; see forwardedKey

	// These fields describe what the client knows. They outlast each source of changes.
	after         node.Version
	expired, gone bool

	dropped int   // the size of the value that has caused errValueDropped
	broken  error // why the stream takes no more responses
}

// run reports the key's changes, from this server for as long as it owns the key, and then from the other owners.
func (w *keyWatch) run(ctx context.Context, p Processor) error {
	forwarded, failures := false, 0
	// Bound: each round follows a change of the key, a failed read, or the one switch to forwarding.
	for {
		var err error
		if forwarded {
			err = w.s.forwarder.Watch(metadata.AppendToOutgoingContext(ctx, forwardedKey, "1"), w.key, w.after, w.report)
		} else {
			err = p.Watch(ctx, w.key, w.after, w.report)
		}
		dropped := errors.Is(err, errValueDropped)
		if dropped {
			err = w.reportDropped(ctx, p)
		}
		switch {
		case err == nil && dropped:
			failures = 0
		case err == nil || w.broken != nil || ctx.Err() != nil || !w.mayForward:
			return err
		case dropped && failures < maxValueReads:
			failures++
			pace.Pause(ctx, valueReadPause, nil)
		case forwarded:
			return fmt.Errorf("forward the watch to the key's owner: %w", err)
		case errors.Is(err, node.ErrKeysClosed):
			return err
		default: // another server owns the key, or may be taking it over
			end, err := w.s.watches.forward(w.s.gate.Caller(ctx))
			if err != nil {
				return err
			}
			defer end() // this case is reached only once
			forwarded = true
		}
	}
}

// report sends a state of the key, unless the client knows it. It never waits for memory, because its caller holds the
// value.
func (w *keyWatch) report(r node.Result) error {
	stillExpired := r.Version == w.after && r.Expired() && w.expired
	stillAbsent := r.Undone && r.Version.IsZero() && w.gone
	if stillExpired || stillAbsent { // a new source does not know what the previous one has reported
		return nil
	}
	size := len(r.Value)
	switch {
	case r.Found && size == 0 && r.Size > smallResponse: // the owner has left out the value
		w.dropped = r.Size
		return errValueDropped
	case w.sizesOnly && size > smallResponse:
		r.Value, r.Size, size = nil, size, 0
	}
	if err := w.reserve(size); err != nil {
		return err
	}
	sent, ok := tryRespond(w.stream.Context(), w.unread, size)
	if !ok {
		w.unread.hold(-size)
		w.s.count.Slowed()
		w.dropped = size
		return errValueDropped
	}
	return w.send(r, sent)
}

// reportDropped waits for the memory for a large value, and then reads and sends the key's current value.
func (w *keyWatch) reportDropped(ctx context.Context, p Processor) error {
	do := p.Serve
	if w.mayForward {
		do = p.Do
	}
	r, sent, err := readWithMemory(ctx, w.dropped, func() (node.Result, error) {
		ctx, cancel := context.WithTimeout(ctx, w.s.opts.DefaultTimeout)
		defer cancel()
		return do(ctx, node.Op{Kind: node.OpGet, Key: w.key})
	}, func(r node.Result) int { return len(r.Value) })
	if err != nil {
		return err
	}
	if !r.Found || r.Version == w.after { // the next source reports whatever has happened to the value
		sent()
		return nil
	}
	r.Undone = w.after.Newer(r.Version)
	w.unread.hold(len(r.Value))
	return w.send(r, sent)
}

// reserve counts a value toward the connection's backlog. If that is full, the client can resume from the last version
// that it has received.
func (w *keyWatch) reserve(size int) error {
	reserved := w.unread.reserve(size)
	if !reserved {
		w.broken = &access.Refusal{Text: "the watch was canceled, because the client reads its updates too slowly", Err: node.ErrTooManyWatches}
	}
	return w.broken
}

// send sends a state whose value the backlog counts already.
func (w *keyWatch) send(r node.Result, sent func()) error {
	w.after, w.expired, w.gone = r.Version, r.Expired(), !r.Found
	w.broken = w.stream.SendMsg(countedAnswer{wire.GetToProto(r, true), w.unread, len(r.Value), sent})
	return w.broken
}
