//go:build linux && !race

package rawio

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
)

// manyOutputs returns n outputs with different contents, and the sending and receiving ends of their connections.
func manyOutputs(t *testing.T, n int) (outputs []Output, senders, receivers []net.Conn) {
	t.Helper()
	s := &submitters[0]
	s.setUp.Do(s.init)
	if s.ring == nil {
		t.Skip("the kernel does not provide an AIO context")
	}
	for i := range n {
		a, b := connected(t)
		outputs = append(outputs, Output{Socket: a.(*conn).raw, Bytes: fmt.Appendf(nil, "reply %d;", i)})
		senders, receivers = append(senders, a), append(receivers, b)
	}
	return outputs, senders, receivers
}

// The lists need several system calls each, and the completions wrap around their rings.
func TestWriteManyFromSeveralGoroutines(t *testing.T) {
	const rounds = 50
	var tasks sync.WaitGroup
	defer tasks.Wait()
	for range 3 {
		outputs, _, receivers := manyOutputs(t, maxSubmitted+5)
		tasks.Go(func() {
			for range rounds {
				WriteMany(outputs)
				for i, o := range outputs {
					got := make([]byte, o.Written)
					if _, err := io.ReadFull(receivers[i], got); err != nil || !bytes.Equal(got, o.Bytes) {
						t.Errorf("got %q, %v; want %q", got, err, o.Bytes)
						return
					}
					outputs[i].Written = 0
				}
			}
		})
	}
}

// Whatever the state of a socket, its peer gets exactly the bytes that WriteMany reports.
func TestWriteManyReportsWhatItWrote(t *testing.T) {
	const filling, skipped, empty, large, broken, healthy, closed = 0, 1, 2, 3, 4, 5, 6
	outputs, senders, receivers := manyOutputs(t, 8)
	outputs[filling].Bytes = bytes.Repeat([]byte("0123456789"), 5000)
	outputs[skipped].Socket = nil
	outputs[empty].Bytes = nil
	outputs[large].Bytes = make([]byte, maxCall+1)
	_ = outputs[broken].Socket.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_WR) })
	senders[closed].Close()

	want := make([][]byte, len(outputs))
	for full := false; !full; {
		WriteMany(outputs)
		full = outputs[filling].Written == 0
		if o := outputs[healthy]; o.Written != len(o.Bytes) {
			t.Fatalf("a healthy socket got %d of %d bytes", o.Written, len(o.Bytes))
		}
		for i, o := range outputs {
			want[i] = append(want[i], o.Bytes[:o.Written]...)
			outputs[i].Written = 0
		}
	}
	for i := range outputs {
		senders[i].Close()
		if got, err := io.ReadAll(receivers[i]); err != nil || !bytes.Equal(got, want[i]) {
			t.Errorf("peer %d got %d bytes, %v; want %d", i, len(got), err, len(want[i]))
		}
	}
}
