//go:build !linux

package rawio

import (
	"syscall"
	"time"
)

// Silence returns zeros, because it is implemented only for Linux. Elsewhere, a broken connection shows when a write
// fails.
func Silence(syscall.RawConn) (silence time.Duration, reset bool) { return 0, false }
