package client

import (
	"fmt"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/node"
)

const (
	// maxWatches limits the open watches of a client. A key watch uses one stream, and a prefix watch uses one stream
	// per server.
	maxWatches = 10_000
	// streamsPerConn is the number of concurrent streams that every HTTP/2 server and proxy should allow on a
	// connection (RFC 9113, section 6.5.2). A stream beyond the peer's limit would block without an error until another
	// one ends.
	streamsPerConn = 100
)

var errManyWatches = fmt.Errorf("%w: this client already has %d open watches", node.ErrTooManyWatches, maxWatches)

// streamConns holds the connections for the watches on one server, and opens as many as necessary. They are separate
// from the server's link, so that watches cannot use up the streams that RPCs need.
type streamConns struct {
	dial  func() (*grpc.ClientConn, error) // does not block, because the first stream connects
	mu    sync.Mutex
	conns []*streamConn
}

type streamConn struct {
	*grpc.ClientConn
	streams int
}

// take returns a connection with room for one more stream, which must be released.
func (s *streamConns) take() (*streamConn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.conns, func(c *streamConn) bool { return c.streams < streamsPerConn })
	if i < 0 {
		conn, err := s.dial()
		if err != nil {
			return nil, err
		}
		i = len(s.conns)
		s.conns = append(s.conns, &streamConn{ClientConn: conn})
	}
	s.conns[i].streams++
	return s.conns[i], nil
}

// retire keeps new streams off a connection. Its open streams continue.
func (s *streamConns) retire(c *streamConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = slices.DeleteFunc(s.conns, func(other *streamConn) bool { return other == c })
}

// release returns a stream's slot on a connection, and closes the connection if it has no streams left.
func (s *streamConns) release(c *streamConn) {
	s.mu.Lock()
	c.streams--
	unused := c.streams == 0
	if unused {
		s.conns = slices.DeleteFunc(s.conns, func(other *streamConn) bool { return other == c })
	}
	s.mu.Unlock()
	if unused {
		_ = c.Close() // it fails only if the connection is closed already
	}
}
