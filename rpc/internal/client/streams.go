package client

import (
	"fmt"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/node"
)

const (
	// maxWatches bounds the watches of a client. A watch of a key takes one stream, a watch of a prefix one to every
	// process.
	maxWatches = 10_000
	// streamsPerConn is how many streams every HTTP/2 server and proxy should allow on a connection (RFC 9113, 6.5.2). One
	// too many would wait in silence for another to end.
	streamsPerConn = 100
)

var errManyWatches = fmt.Errorf("%w: this client already has %d open watches", node.ErrTooManyWatches, maxWatches)

// streamConns carries the watches at one process on connections of their own, as many as it takes, so that they take no
// room from calls.
type streamConns struct {
	dial  func() (*grpc.ClientConn, error) // returns at once: the first stream connects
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

// release ends the use of a connection by one stream, and closes it after the last one.
func (s *streamConns) release(c *streamConn) {
	s.mu.Lock()
	c.streams--
	unused := c.streams == 0
	if unused {
		s.conns = slices.DeleteFunc(s.conns, func(other *streamConn) bool { return other == c })
	}
	s.mu.Unlock()
	if unused {
		_ = c.Close() // its only error is that it was closed before
	}
}
