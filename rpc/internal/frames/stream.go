package frames

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net"
	"sync"
	"time"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// A frame has the layout of a gRPC message in HTTP/2: one byte of flags, four bytes of length, and the message. The
// last frame of a stream holds the stream's status, and is flagged as in gRPC-Web.
const (
	headBytes = 5
	isStatus  = 0x80
)

const (
	readBufferBytes = 16 << 10 // a larger message is collected in a buffer of its own
	// maxPooled is the size of the largest message whose buffer is reused. A batch of a bulk copy fits.
	maxPooled  = bulk.MaxBytes + 256<<10
	lingerTime = time.Second // how long End waits for the other end to close the connection
)

// Stream is one end of a frames stream. One goroutine may send while another receives.
type Stream struct {
	Method  string // in gRPC's form: /package.Service/Method
	ctx     context.Context
	cancel  context.CancelCauseFunc
	conn    net.Conn
	in      *bufio.Reader
	longest int // maximum size of an incoming message
	traffic Traffic
	closed  sync.Once

	socket  socket // nil if every write may block
	writing sync.Mutex
	ended   bool

	heartbeats heartbeats
	progress   progress

	// BeforeLarge is called by RecvMsg before it reads a message that exceeds the read buffer. It may block, and may be nil.
	BeforeLarge func(size int) error
	// OnProgress is called by RecvMsg for a progress frame, and while a message arrives slowly. The argument is as in
	// ReportProgress. It must not be set to nil.
	OnProgress func(message uint64)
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

// Context implements grpc.ClientStream and grpc.ServerStream. The context ends when the stream is closed or a read
// fails. If the read failed on an invalid frame, that error is the context's cause.
func (s *Stream) Context() context.Context { return s.ctx }

// RecvMsg implements grpc.ClientStream and grpc.ServerStream. It returns a status frame as an error, which is io.EOF if
// the other end has ended the stream normally.
func (s *Stream) RecvMsg(m any) (err error) {
	defer func() {
		if err != nil {
			s.cancel(err)
		}
	}()
	flags, size, err := s.nextHead()
	if err != nil {
		return err
	}
	var end *spb.Status
	if flags == isStatus {
		end = new(spb.Status)
		m = end
	} else if flags != 0 {
		return status.Errorf(codes.Internal, "unsupported frame flags %x", flags)
	}
	if size > s.longest {
		return status.Errorf(codes.ResourceExhausted, "the message has %d bytes, but the limit is %d", size, s.longest)
	}
	if err := s.decode(size, m); err != nil {
		return err
	}
	s.traffic.Received(headBytes + size)
	if end != nil {
		err = status.ErrorProto(end)
		if err == nil {
			err = io.EOF
		}
	}
	return err
}

// nextHead reads the head of the next frame that is not a progress frame.
func (s *Stream) nextHead() (flags byte, size int, err error) {
	for {
		head, err := s.in.Peek(headBytes)
		if err != nil {
			return 0, 0, s.readFailed(err)
		}
		flags, size = head[0], int(min(int64(binary.BigEndian.Uint32(head[1:])), math.MaxInt))
		_, _ = s.in.Discard(headBytes) // cannot fail after Peek
		if flags != isProgress {
			s.progress.message++
			return flags, size, nil
		}
		if err := s.receiveProgress(size); err != nil {
			return 0, 0, err
		}
	}
}

// decode reads a message of the given size into m.
func (s *Stream) decode(size int, m any) error {
	if size <= s.in.Size() {
		b, err := s.in.Peek(size)
		if err != nil {
			return s.readFailed(err)
		}
		defer s.in.Discard(size)
		return wire.Decode(b, m)
	}
	if s.BeforeLarge != nil {
		if err := s.BeforeLarge(size); err != nil {
			return s.readFailed(err)
		}
	}
	// The size comes from the peer and cannot be trusted, so the buffer grows only as data arrives.
	from := largeMessage{io.LimitReader(s.in, int64(size)), s}
	if size > maxPooled {
		b, err := readGrowing(from, size)
		if err != nil {
			return s.readFailed(err)
		}
		return wire.DecodeOwned(b, m)
	}
	pooled := buffers.Get().(*[]byte)
	defer buffers.Put(pooled)
	buf := bytes.NewBuffer((*pooled)[:0])
	_, err := buf.ReadFrom(from)
	*pooled = buf.Bytes()
	if err == nil && buf.Len() < size {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return s.readFailed(err)
	}
	return wire.Decode(buf.Bytes(), m)
}

// readGrowing reads size bytes into a buffer that grows eightfold whenever it is full. io.ReadAll would allocate more
// than twice the size, and the page faults for that cost more than the transfer, while all later calls wait behind it.
func readGrowing(from io.Reader, size int) (b []byte, err error) {
	for _, next := range []int{size / 512, size / 64, size / 8, size} {
		grown := make([]byte, next)
		if _, err := io.ReadFull(from, grown[copy(grown, b):]); err == io.EOF {
			return nil, io.ErrUnexpectedEOF
		} else if err != nil {
			return nil, err
		}
		b = grown
	}
	return b, nil
}

// readFailed cancels the stream's context after a failed read, and returns the error to report.
func (s *Stream) readFailed(err error) error {
	defer s.cancel(nil)
	return s.broken(err)
}

// broken converts a connection error to a gRPC status.
func (s *Stream) broken(err error) error {
	if cause := s.ctx.Err(); cause != nil {
		return status.FromContextError(cause).Err()
	}
	if errors.Is(err, io.EOF) {
		err = errors.New("the connection was closed")
	}
	return status.Error(codes.Unavailable, err.Error())
}

// End sends the final status, which is OK if err is nil, and closes the stream. Before closing, it waits briefly for
// the other end to close first. Closing a socket that has unread input resets the connection, which could discard
// replies that the other end has not read yet.
func (s *Stream) End(err error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	defer s.Close()
	if s.ended {
		return
	}
	s.ended = true
	defer time.AfterFunc(lingerTime, s.Close).Stop() // not a deadline, because gRPC clears deadlines after it hands over the connection
	if err := s.write(isStatus, status.Convert(err).Proto()); err == nil {
		_, _ = io.Copy(io.Discard, s.conn) // not s.in, which another goroutine may still be reading
	}
}

// Close closes the connection, which unblocks all reads and writes.
func (s *Stream) Close() {
	s.closed.Do(func() {
		s.cancel(nil)
		_ = s.conn.Close() // the stream is over either way
		s.traffic.Closed()
	})
}

// CloseSend implements grpc.ClientStream.
func (s *Stream) CloseSend() error {
	s.Close()
	return nil
}

// A frames stream has no headers or trailers, except for the metadata of its Upgrade request.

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
