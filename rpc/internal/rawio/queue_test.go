package rawio

import (
	"errors"
	"net"
	"testing"
)

// Without Flush, writes to a peer that does not read neither block nor queue without limit.
func TestQueueIsBounded(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	tcp, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	c := Wrap(tcp).(*conn)
	c.QueueWrites()
	for b := make([]byte, 64<<10); err == nil; {
		_, err = c.Write(b)
	}
	if !errors.Is(err, errQueueFull) || !c.Queued() || len(c.queue.unsent) > maxQueued {
		t.Errorf("got %v with %d bytes queued", err, len(c.queue.unsent))
	}
	if err := c.Flush(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Flush: got %v, want a closed connection", err)
	}
}
