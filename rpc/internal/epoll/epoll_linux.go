package epoll

import (
	"cmp"
	"errors"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	maxEvents     = 128
	edgeTriggered = 1 << 31 // syscall.EPOLLET is a negative constant
)

// Set is a set of sockets. A socket leaves the set when it is closed.
type Set struct {
	file *os.File
	raw  syscall.RawConn

	// A timer of the Go runtime would fire up to a millisecond late on an idle server.
	timer    *os.File
	rawTimer syscall.RawConn

	// These fields belong to the goroutine that calls Wait.
	poll   func(fd uintptr) bool
	ready  [maxEvents]syscall.EpollEvent
	events []Event
}

// New returns an empty set.
func New() (*Set, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	// The Go runtime polls a non-blocking file itself, so Wait occupies no thread.
	if err := syscall.SetNonblock(fd, true); err != nil {
		return nil, errors.Join(err, syscall.Close(fd))
	}
	s := &Set{file: os.NewFile(uintptr(fd), "epoll")}
	s.poll = s.collect
	if s.raw, err = s.file.SyscallConn(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	if err := s.addTimer(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// addTimer adds the timer of WakeAfter. Nothing reads it, because setting it again resets it.
func (s *Set) addTimer() error {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC)
	if err != nil {
		return err
	}
	s.timer = os.NewFile(uintptr(fd), "timer")
	if s.rawTimer, err = s.timer.SyscallConn(); err != nil {
		return err
	}
	return s.Add(s.rawTimer, TimerID)
}

// WakeAfter causes an event with TimerID after d. It cancels the previous call.
func (s *Set) WakeAfter(d time.Duration) {
	_ = s.rawTimer.Control(func(fd uintptr) { // fails only after Close
		when := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(d, 1)))} // zero would stop the timer
		_, _, errno := syscall.RawSyscall6(unix.SYS_TIMERFD_SETTIME, fd, 0, uintptr(unsafe.Pointer(&when)), 0, 0, 0)
		if errno != 0 {
			panic("timerfd: " + errno.Error())
		}
	})
}

// Add adds a socket, whose events have the given ID. If the socket has unread input, an event follows.
func (s *Set) Add(socket syscall.RawConn, id int32) error {
	return s.control(syscall.EPOLL_CTL_ADD, socket, id)
}

// Repeat causes another event for a socket of the set, if the socket has unread input.
func (s *Set) Repeat(socket syscall.RawConn, id int32) error {
	return s.control(syscall.EPOLL_CTL_MOD, socket, id)
}

func (s *Set) control(op int, socket syscall.RawConn, id int32) error {
	var socketErr, errno error
	setErr := s.raw.Control(func(set uintptr) {
		socketErr = socket.Control(func(fd uintptr) {
			event := syscall.EpollEvent{Events: syscall.EPOLLIN | syscall.EPOLLRDHUP | edgeTriggered, Fd: id}
			errno = syscall.EpollCtl(int(set), op, int(fd), &event)
		})
	})
	return cmp.Or(setErr, socketErr, errno)
}

// Wait blocks until there are events, and returns them. They are valid until the next call. Wait fails once the set has
// been closed.
func (s *Set) Wait() ([]Event, error) {
	s.events = s.events[:0]
	err := s.raw.Read(s.poll)
	return s.events, err
}

// Pending is like Wait, but does not block.
func (s *Set) Pending() ([]Event, error) {
	s.events = s.events[:0]
	err := s.raw.Control(func(fd uintptr) { s.collect(fd) })
	return s.events, err
}

// collect fetches the pending events without blocking, and reports whether there were any.
func (s *Set) collect(fd uintptr) bool {
	n, _, errno := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&s.ready[0])), maxEvents, 0, 0, 0)
	if errno != 0 { // without a timeout the call is never interrupted
		panic("epoll: " + errno.Error())
	}
	for _, e := range s.ready[:n] {
		s.events = append(s.events, Event{ID: e.Fd, Closed: e.Events&^syscall.EPOLLIN != 0})
	}
	return n > 0
}

// Close ends any call of Wait.
func (s *Set) Close() error {
	_ = s.timer.Close() // it is nil if New has failed
	return s.file.Close()
}
