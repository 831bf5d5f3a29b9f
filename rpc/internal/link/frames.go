package link

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Frames configures the frames streams of a link, which carry batches without the overhead of HTTP/2 if the server
// supports them. All other RPCs use the link's gRPC connection.
type Frames struct {
	Credentials credentials.TransportCredentials
	Token       string             // the client's access token; empty if there is none
	Carry       func() metadata.MD // returns additional metadata for each stream; may be nil
	Longest     int                // maximum size of a message from the server, in bytes
	Traffic     frames.Traffic
}

// MaxBackpressure is how long a server may leave a stream unread because it has too many calls in flight. It exceeds
// the default limit on the duration of a call. Callers have equally long to read their replies. gRPC does not need this
// limit, because it always reads and applies flow control instead.
const MaxBackpressure = 90 * time.Second

// FramesWith returns the Frames of a client with the given pass. It is the counterpart of WithPass.
func FramesWith(p *access.Pass, longest int) *Frames {
	if p == nil {
		return &Frames{Credentials: insecure.NewCredentials(), Longest: longest}
	}
	return &Frames{Credentials: credentials.NewTLS(p.TLS(frames.Protocol)), Token: p.Token(), Longest: longest}
}

// ProcessFrames returns the Frames of a server in an encrypted ring. It is the counterpart of ProcessOptions.
func ProcessFrames(c *access.Certificates, longest int) *Frames {
	return &Frames{Credentials: peerCreds{credentials.NewTLS(c.Peer(frames.Protocol))}, Longest: longest}
}

// With returns a copy of f with the given Traffic and Carry. It returns nil if f is nil.
func (f *Frames) With(count frames.Traffic, carry func() metadata.MD) *Frames {
	if f == nil {
		return nil
	}
	other := *f
	other.Traffic, other.Carry = count, carry
	return &other
}

// stream opens a stream for a Batch method. It first sends a Hello over gRPC to learn whether the server supports
// frames. The Hello also yields a precise error if the server is unreachable or rejects this caller. If the frames
// stream cannot be opened, for example because a proxy passes only HTTP/2, stream falls back to gRPC.
func (l *Link) stream(ctx context.Context, method string, useFrames bool) (grpc.ClientStream, error) {
	if l.frames != nil {
		hello, err := chordv1.NewRingServiceClient(l).Hello(ctx, greeting())
		if err != nil {
			return nil, err
		}
		l.takesParts.Store(hello.GetDataFormat() >= wire.PartsFormat)
		l.takesDeltas.Store(hello.GetDeltas())
		l.maxValueBytes.Store(hello.GetMaxValueBytes())
		if useFrames && hello.GetFrames() {
			if stream, err := l.open(ctx, method); err == nil {
				return stream, nil
			}
		}
	}
	return l.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
}

// framesStream is a frames stream and the TCP connection beneath it.
type framesStream struct {
	*frames.Stream
	conn *countedConn
}

// open opens a frames stream.
func (l *Link) open(ctx context.Context, method string) (*framesStream, error) {
	setup, cancel := context.WithTimeout(ctx, MaxAttemptTime)
	defer cancel()
	raw, err := l.liveness.attempt(WithBulk(setup), l.addr, MaxBackpressure)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(setup, func() { _ = raw.Close() })
	// The second argument is the name that TLS verifies. It is the ring's name, because every server's certificate
	// contains that name, but may lack the address that was dialed.
	conn, auth, err := l.frames.Credentials.ClientHandshake(setup, access.RingName, raw)
	if err != nil {
		return nil, closeAfterError(err, raw)
	}
	carried := metadata.MD{}
	if l.frames.Carry != nil {
		carried = l.frames.Carry()
	}
	if l.frames.Token != "" {
		carried = metadata.Join(carried, metadata.Pairs(TokenKey, bearerPrefix+l.frames.Token))
	}
	stream, err := frames.Open(ctx, conn, auth, method, carried, l.frames.Longest, l.frames.Traffic)
	inTime := stop()
	if err != nil {
		return nil, err
	}
	if !inTime {
		stream.Close()
		return nil, setup.Err()
	}
	stream.UseSocket(raw.Conn)
	return &framesStream{stream, raw}, nil
}

func closeAfterError(err error, conn net.Conn) error {
	_ = conn.Close() // the connection may be closed already, and err is the error that matters
	return err
}
