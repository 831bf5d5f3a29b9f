package link

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/metrics"
)

// A server at its limit of calls stops reading for as long as those calls may take. The kernel must not close the
// connection meanwhile, which would fail all its calls.
func TestStreamMayBeHeldBack(t *testing.T) {
	count := metrics.Into(nil).Traffic("")
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	go func() {
		conn, err := lis.Accept()
		if err == nil {
			_, err = frames.Accept(conn, nil, 1, count)
		}
		if err != nil {
			t.Error(err)
		}
	}()
	l, err := Dial(lis.Addr().String(), AnswerTime, nil, FramesWith(nil, 1).With(count, nil), WithPass(nil)...)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	stream, err := l.open(t.Context(), chordv1.KVService_Batch_FullMethodName)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	if len(l.liveness.open) != 1 {
		t.Fatalf("there are %d connections, want 1", len(l.liveness.open))
	}
	for conn := range l.liveness.open {
		raw, err := conn.(tcpConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		err = raw.Control(func(fd uintptr) {
			millis, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
			if d := time.Duration(millis) * time.Millisecond; err != nil || d <= time.Minute {
				t.Errorf("the system ends the stream after %v (%v), want more than the minute that a call may take", d, err)
			}
		})
		if err != nil {
			t.Error(err)
		}
	}
}
