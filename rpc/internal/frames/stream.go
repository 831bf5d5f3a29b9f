package frames

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/rpc/internal/wire"
)

// A frame is a message of gRPC as HTTP/2 carries it: a byte of flags, four of length, the message. The last frame of a
// stream has the status with which it ends, marked as gRPC-Web marks it.
const (
	headBytes = 5
	isStatus  = 0x80
)

const (
	readBufferBytes = 16 << 10 // that are read at once, at most; larger messages are read directly
	lingerTime      = time.Second
)

// Stream is one end of a stream. One task may send while another receives.
type Stream struct {
	Method  string // as gRPC names it: /package.Service/Method
	ctx     context.Context
	cancel  context.CancelCauseFunc
	conn    net.Conn
	in      *bufio.Reader
	longest int // message that is read
	traffic Traffic
	closed  sync.Once

	writing sync.Mutex
	ended   bool

	heartbeats heartbeats
}

// Traffic counts the connections and bytes of streams.
type Traffic interface {
	Opened()
	Closed()
	Sent(bytes int)
	Received(bytes int)
}

var (
	_ grpc.ClientStream = (*Stream)(nil)
	_ grpc.ServerStream = (*Stream)(nil)
)

// Context implements grpc.ClientStream and grpc.ServerStream. It ends with the connection, as far as that is read. If
// something else is wrong with what was read, that is its cause.
func (s *Stream) Context() context.Context { return s.ctx }

// SendMsg implements grpc.ClientStream and grpc.ServerStream. It returns when the system has taken the message.
func (s *Stream) SendMsg(m any) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.ended {
		return io.EOF
	}
	return s.write(0, m)
}

// write sends a frame; the caller holds writing.
func (s *Stream) write(flags byte, m any) error {
	buf := buffers.Get().(*[]byte)
	defer buffers.Put(buf)
	frame, err := wire.Append(append((*buf)[:0], flags, 0, 0, 0, 0), m)
	if err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	if cap(frame) <= wire.MaxBatchBytes {
		*buf = frame
	}
	binary.BigEndian.PutUint32(frame[1:], uint32(len(frame)-headBytes))
	if _, err := s.conn.Write(frame); err != nil {
		return s.broken(err)
	}
	s.traffic.Sent(len(frame))
	return nil
}

// buffers are those that messages are encoded in.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// RecvMsg implements grpc.ClientStream and grpc.ServerStream. The error is io.EOF if the other end has ended the stream
// without one.
func (s *Stream) RecvMsg(m any) error {
	flags, err := s.read(m)
	if err == nil && flags == 0 {
		return nil
	}
	s.cancel(err)
	return err
}

// read reads a frame. That of a status becomes an error.
func (s *Stream) read(m any) (flags byte, err error) {
	head, err := s.in.Peek(headBytes)
	if err != nil {
		return 0, s.readFailed(err)
	}
	flags, size := head[0], int(binary.BigEndian.Uint32(head[1:]))
	_, _ = s.in.Discard(headBytes) // which are there
	var end *spb.Status
	if flags == isStatus {
		end = new(spb.Status)
		m = end
	} else if flags != 0 {
		return flags, status.Errorf(codes.Internal, "unsupported frame flags %x", flags)
	}
	if size > s.longest {
		return flags, status.Errorf(codes.ResourceExhausted, "the message has %d bytes, but the limit is %d", size, s.longest)
	}
	if err := s.decode(size, m); err != nil {
		return flags, err
	}
	s.traffic.Received(headBytes + size)
	if end != nil {
		err = status.ErrorProto(end)
		if err == nil {
			err = io.EOF
		}
	}
	return flags, err
}

// decode reads a message of a size.
func (s *Stream) decode(size int, m any) error {
	if size <= s.in.Size() {
		b, err := s.in.Peek(size)
		if err != nil {
			return s.readFailed(err)
		}
		defer s.in.Discard(size)
		return wire.Decode(b, m)
	}
	// It grows as the message comes: the length is only what somebody says.
	b, err := io.ReadAll(largeMessage{io.LimitReader(s.in, int64(size)), s})
	if err == nil && len(b) < size {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return s.readFailed(err)
	}
	return wire.Decode(b, m)
}

// cut ends the context, because nothing more can be read, and returns why.
func (s *Stream) readFailed(err error) error {
	defer s.cancel(nil)
	return s.broken(err)
}

// broken is the error of a stream whose connection has failed.
func (s *Stream) broken(err error) error {
	if cause := s.ctx.Err(); cause != nil {
		return status.FromContextError(cause).Err()
	}
	if errors.Is(err, io.EOF) {
		err = errors.New("the connection was closed")
	}
	return status.Error(codes.Unavailable, err.Error())
}

// End ends the stream with an error, or without one, as a server does when it has answered. Then it waits a moment for
// the other end to close the connection: else the system could throw away what is not read there yet.
func (s *Stream) End(err error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	defer s.Close()
	if s.ended {
		return
	}
	s.ended = true
	defer time.AfterFunc(lingerTime, s.Close).Stop() // gRPC takes deadlines away when it has handed over the connection
	if err := s.write(isStatus, status.Convert(err).Proto()); err == nil {
		_, _ = io.Copy(io.Discard, s.conn) // not s.in, which another goroutine may still be reading
	}
}

// Close closes the connection, which ends all that waits for it.
func (s *Stream) Close() {
	s.closed.Do(func() {
		s.cancel(nil)
		_ = s.conn.Close() // there is nobody to tell
		s.traffic.Closed()
	})
}

// CloseSend implements grpc.ClientStream.
func (s *Stream) CloseSend() error {
	s.Close()
	return nil
}

// There are no headers and trailers but those of the request.

// Header implements grpc.ClientStream.
func (s *Stream) Header() (metadata.MD, error) { return nil, nil }

// Trailer implements grpc.ClientStream.
func (s *Stream) Trailer() metadata.MD { return nil }

// SetHeader implements grpc.ServerStream.
func (s *Stream) SetHeader(metadata.MD) error { return errNoHeaders }

// SendHeader implements grpc.ServerStream.
func (s *Stream) SendHeader(metadata.MD) error { return errNoHeaders }

// SetTrailer implements grpc.ServerStream.
func (s *Stream) SetTrailer(metadata.MD) {}

var errNoHeaders = errors.New("this stream does not use HTTP/2, so it cannot carry gRPC headers")
