//go:build !linux

package link

import (
	"net"
	"time"
)

// LimitUnacknowledged does nothing: only Linux has such a limit.
func LimitUnacknowledged(net.Conn, time.Duration) error { return nil }
