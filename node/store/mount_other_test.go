//go:build !linux

package store_test

import "testing"

// smallDisk skips the test, because it can mount a file system only on Linux.
func smallDisk(t *testing.T, _ string) string {
	t.Helper()
	t.Skip("needs a small file system of its own, a tmpfs")
	return ""
}
