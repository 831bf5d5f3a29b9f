package epoll

import (
	"cmp"
	"errors"
	"os"
	"syscall"
	"unsafe"
)

const (
	maxEvents     = 128
	edgeTriggered = 1 << 31 // syscall.EPOLLET is a negative constant
)

// Set is a set of sockets. A socket leaves the set when it is closed.
type Set struct {
	file *os.File
	raw  syscall.RawConn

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
	return s, nil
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
func (s *Set) Close() error { return s.file.Close() }
