//go:build !linux && !darwin && !windows

package keycache

func allocate(bytes int) ([]byte, error) { return make([]byte, bytes), nil }

func release([]byte) error { return nil }
