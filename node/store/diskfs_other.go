//go:build !linux && !windows

package store

import "github.com/cockroachdb/pebble/v2/vfs"

// newDiskFS returns fs unchanged, because reading only from the page cache and prefetching require Linux.
func newDiskFS(fs vfs.FS, _ int, _ func()) vfs.FS { return fs }

// dropFromPageCache is implemented only for Linux.
func dropFromPageCache(vfs.File) {}
