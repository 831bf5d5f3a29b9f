package rawio

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

func connected(t *testing.T) (a, b net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if a, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	if b, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return Wrap(a), Wrap(b)
}

// One write of more than the socket buffers hold arrives whole, and is followed by io.EOF.
func TestTransfer(t *testing.T) {
	a, b := connected(t)
	sent := make([]byte, 16<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	written := make(chan error)
	go func() {
		n, err := a.Write(sent)
		if n != len(sent) {
			err = errors.Join(err, io.ErrShortWrite)
		}
		written <- errors.Join(err, a.Close())
	}()
	got, err := io.ReadAll(b)
	if err = errors.Join(err, <-written); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("got %d bytes, %v; want the %d that were sent", len(got), err, len(sent))
	}
}

func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	a, b := connected(t)
	want := func(err error, op string, cause error) {
		t.Helper()
		if failure, ok := err.(*net.OpError); !ok || failure.Op != op || !errors.Is(err, cause) {
			t.Errorf("got %v, want a %s error that matches %v", err, op, cause)
		}
	}
	buffer := make([]byte, 1)
	_ = a.SetDeadline(time.Unix(1, 0))
	_, err := a.Read(buffer)
	want(err, "read", os.ErrDeadlineExceeded)
	_, err = a.Write(buffer)
	want(err, "write", os.ErrDeadlineExceeded)

	_ = a.SetDeadline(time.Time{})
	_ = b.(*conn).SetLinger(0) // so that Close resets the connection
	b.Close()
	_, err = a.Read(buffer)
	want(err, "read", syscall.ECONNRESET)
	_, err = b.Read(buffer)
	want(err, "read", net.ErrClosed)
}
