package door_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/rpc/door"
)

// dropPackets makes a socket ignore all packets, as if the network were partitioned.
func dropPackets(c *net.TCPConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	filter := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	if closed := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &filter)
	}); closed != nil {
		return closed
	}
	return err
}

// closingLines reports the end of its session.
type closingLines struct {
	lines
	closed chan struct{}
}

func (l *closingLines) Close() { close(l.closed) }

// The rest of a pipeline gets a new deadline only if its client is still there. The test needs the kernel's TCP, and
// therefore real time. A slow machine only lengthens the silence.
func TestAbandonedPipeline(t *testing.T) {
	const timeout, silence = 100 * time.Millisecond, 600 * time.Millisecond
	var cases sync.WaitGroup
	for name, leave := range map[string]func(*net.TCPConn) error{
		"closed": (*net.TCPConn).Close, "partitioned": dropPackets, "half-closed": (*net.TCPConn).CloseWrite,
		"closed without replies": (*net.TCPConn).Close, "closed in a partition": dropPackets,
		"closed just before the reply": dropPackets,
	} {
		test := func(t *testing.T) {
			began, left, wrote := make(chan struct{}), make(chan struct{}), false
			session := &closingLines{closed: make(chan struct{}), lines: lines{map[string]func(context.Context, *door.Run){
				"slow": func(_ context.Context, r *door.Run) {
					close(began)
					<-left
					time.Sleep(silence)
					r.OwnTimeout, r.NeedsClient = true, name != "closed without replies"
				},
				"write": func(context.Context, *door.Run) { wrote = true },
			}}}
			_, dial := serve(t, door.Config{Timeout: timeout, Open: func(net.Conn) door.Session { return session }}, nil)
			c := dial().(*net.TCPConn)
			say(t, c, "slow\nwrite\n")
			<-began
			err := leave(c)
			if name == "closed just before the reply" {
				time.AfterFunc(silence-timeout/2, func() { _ = c.CloseWrite() }) // fails only after the test has ended
			}
			close(left)
			if errors.Is(err, unix.EPERM) {
				t.Skip("this kernel needs root to filter the packets of a TCP socket")
			}
			if err != nil {
				t.Fatal(err)
			}
			if name == "closed in a partition" { // the server gets the FIN, but no acknowledgment
				time.Sleep(silence + timeout)
				_ = c.CloseWrite() // never fails
			}
			select {
			case <-session.closed:
			case <-time.After(time.Minute):
				t.Fatal("the connection is still open")
			}
			if want := name == "half-closed" || name == "closed without replies"; wrote != want {
				t.Errorf("the second command ran: %t, want %t", wrote, want)
			}
		}
		cases.Go(func() { t.Run(name, test) }) // t.Parallel would let only one case sleep for each processor
	}
	cases.Wait()
}

// A connection that is abandoned during its last run closes too. Otherwise, it would outlast the partition with a
// deadline in the past.
func TestAbandonedDuringLastRun(t *testing.T) {
	testtier.FullOnly(t)
	type replySender interface {
		SendReplies(out []byte, answered bool) (context.Context, bool)
	}
	var sender replySender
	began, left := make(chan struct{}), make(chan struct{})
	session := &closingLines{closed: make(chan struct{}), lines: lines{map[string]func(context.Context, *door.Run){
		"slow": func(_ context.Context, r *door.Run) {
			close(began)
			<-left
			time.Sleep(600 * time.Millisecond)
			r.OwnTimeout = true
		},
		"parts": func(_ context.Context, r *door.Run) {
			r.NeedsClient = true
			sender.SendReplies([]byte("part\n"), true)
		},
	}}}
	_, dial := serve(t, door.Config{Timeout: time.Second, Open: func(c net.Conn) door.Session {
		sender = c.(replySender)
		return session
	}}, nil)
	c := dial().(*net.TCPConn)
	say(t, c, "slow\nparts\n")
	<-began
	err := dropPackets(c)
	close(left)
	if errors.Is(err, unix.EPERM) {
		t.Skip("this kernel needs root to filter the packets of a TCP socket")
	}
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-session.closed:
	case <-time.After(time.Minute):
		t.Fatal("the connection is still open")
	}
}

// A connection that drains survives a partition, because closing it would drop its writes without a reply. Its commands
// time out until the client is back.
func TestDrainingConnectionSurvivesPartition(t *testing.T) {
	t.Parallel()
	began, left, expired := make(chan struct{}), make(chan struct{}), make(chan bool, 1)
	_, dial := serve(t, door.Config{Timeout: 100 * time.Millisecond}, &lines{map[string]func(context.Context, *door.Run){
		"slow": func(_ context.Context, r *door.Run) {
			close(began)
			<-left
			time.Sleep(600 * time.Millisecond)
			r.OwnTimeout, r.NeedsClient, r.Internal(contract.InModule{}).Drains = true, true, true
		},
		"write": func(ctx context.Context, r *door.Run) {
			r.NeedsClient = true
			expired <- door.Expired(ctx)
		},
	}})
	c := dial().(*net.TCPConn)
	say(t, c, "slow\nwrite\n")
	<-began
	err := dropPackets(c)
	close(left)
	if errors.Is(err, unix.EPERM) {
		t.Skip("this kernel needs root to filter the packets of a TCP socket")
	}
	if err != nil {
		t.Fatal(err)
	}
	timedOut := func() bool {
		select {
		case is := <-expired:
			return is
		case <-time.After(time.Minute):
			t.Fatal("the command was not served")
			return false
		}
	}
	if !timedOut() {
		t.Error("a command got a new timeout during the partition")
	}
	raw, err := c.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if closed := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) }); closed != nil || err != nil {
		t.Fatal(closed, err)
	}
	for healed := time.Now(); time.Since(healed) < time.Minute; time.Sleep(50 * time.Millisecond) {
		if say(t, c, "write\n"); !timedOut() {
			return
		}
	}
	t.Error("the commands still time out after the partition")
}
