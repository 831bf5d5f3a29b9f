//go:build !linux

package epoll

import (
	"errors"
	"syscall"
	"time"
)

// Set is a set of sockets. This system has none.
type Set struct{}

// New fails.
func New() (*Set, error) { return nil, errors.ErrUnsupported }

// Add fails.
func (*Set) Add(syscall.RawConn, int32) error { return errors.ErrUnsupported }

// Repeat fails.
func (*Set) Repeat(syscall.RawConn, int32) error { return errors.ErrUnsupported }

// WakeAfter does nothing.
func (*Set) WakeAfter(time.Duration) {}

// Wait fails.
func (*Set) Wait() ([]Event, error) { return nil, errors.ErrUnsupported }

// Pending fails.
func (*Set) Pending() ([]Event, error) { return nil, errors.ErrUnsupported }

// Close does nothing.
func (*Set) Close() error { return nil }
