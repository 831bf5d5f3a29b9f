//go:build !linux && !darwin

package store

func allocate(bytes int) ([]byte, error) { return make([]byte, bytes), nil }

func release([]byte) error { return nil }
