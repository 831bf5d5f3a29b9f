//go:build !linux

package hugepages

// Maintain does nothing on this operating system.
func Maintain() {}
