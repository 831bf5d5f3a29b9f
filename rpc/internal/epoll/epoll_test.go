package epoll

import (
	"errors"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newSet(t *testing.T) *Set {
	s, err := New()
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("this system has no epoll")
	}
	check(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// connect adds one end of a new connection to a set, and returns both ends.
func connect(t *testing.T, s *Set, id int32) (peer net.Conn, socket syscall.RawConn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer l.Close()
	peer, err = net.Dial("tcp", l.Addr().String())
	check(t, err)
	accepted, err := l.Accept()
	check(t, err)
	t.Cleanup(func() { _, _ = peer.Close(), accepted.Close() })
	socket, err = accepted.(*net.TCPConn).SyscallConn()
	check(t, err)
	check(t, s.Add(socket, id))
	return peer, socket
}

func TestEvents(t *testing.T) {
	s := newSet(t)
	first, firstSocket := connect(t, s, 1)
	second, _ := connect(t, s, -2)
	_, silentSocket := connect(t, s, 3)
	write := func(c net.Conn) error {
		_, err := c.Write([]byte("x"))
		return err
	}
	for _, step := range []struct {
		name string
		do   func() error
		want Event
	}{
		{"input", func() error { return write(first) }, Event{ID: 1}},
		{"unread input is not reported again", func() error { return write(second) }, Event{ID: -2}},
		{"more input", func() error { return write(first) }, Event{ID: 1}},
		{"repeat", func() error { return errors.Join(s.Repeat(silentSocket, 3), s.Repeat(firstSocket, 1)) }, Event{ID: 1}},
		{"half-close", second.(*net.TCPConn).CloseWrite, Event{ID: -2, Closed: true}},
	} {
		check(t, step.do())
		got, err := s.Wait()
		if err != nil || !slices.Equal(got, []Event{step.want}) {
			t.Fatalf("%s: got %v, %v; want %v", step.name, got, err, step.want)
		}
	}
}

// More sockets are ready than one call returns, and nothing else happens that could wake the next call.
func TestManyEvents(t *testing.T) {
	const sockets = 150
	s := newSet(t)
	for id := range int32(sockets) {
		peer, _ := connect(t, s, id)
		_, err := peer.Write([]byte("x"))
		check(t, err)
	}
	for seen := make(map[int32]bool); len(seen) < sockets; {
		events, err := s.Wait()
		check(t, err)
		for _, e := range events {
			seen[e.ID] = true
		}
	}
}

func TestCloseEndsWait(t *testing.T) {
	s, ended := newSet(t), make(chan error)
	_, socket := connect(t, s, 1)
	go func() {
		_, err := s.Wait()
		ended <- err
	}()
	check(t, s.Close())
	if <-ended == nil || s.Repeat(socket, 1) == nil {
		t.Error("a closed set still works")
	}
}

func TestWakeAfter(t *testing.T) {
	s := newSet(t)
	for _, d := range []time.Duration{time.Millisecond, -time.Second, 0, 5 * time.Millisecond} {
		s.WakeAfter(time.Hour)
		began := time.Now()
		s.WakeAfter(d)
		events, err := s.Wait()
		check(t, err)
		if took := time.Since(began); took < d || !slices.Equal(events, []Event{{ID: TimerID}}) {
			t.Errorf("WakeAfter(%v): got %v after %v", d, events, took)
		}
	}
}
