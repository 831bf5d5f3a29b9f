package epoll

import (
	"syscall"
	"time"
)

// Poller has the methods of a [Set] that an event loop uses.
type Poller interface {
	Add(socket syscall.RawConn, id int32) error
	Repeat(socket syscall.RawConn, id int32) error
	WakeAfter(d time.Duration)
	Wait() ([]Event, error)
	Close() error
}

// For returns an empty set for sockets like the given one. The sockets of a test in virtual time bring their own way to
// wait, because virtual time does not advance while a goroutine waits for the operating system.
func For(socket syscall.RawConn) (Poller, error) {
	set, err := New()
	if err != nil {
		return nil, err
	}
	if own, ok := socket.(interface{ Poller(*Set) Poller }); ok {
		return own.Poller(set), nil
	}
	return set, nil
}
