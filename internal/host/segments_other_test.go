//go:build !linux

package host

import "testing"

// sentSegments counts nothing on this system.
func sentSegments(*testing.T) map[uint64]uint32 { return nil }
