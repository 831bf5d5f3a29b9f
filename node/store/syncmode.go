package store

import "fmt"

// SyncMode selects when a Pebble store syncs its write-ahead log.
type SyncMode uint8

const (
	// SyncAlways syncs before a write is acknowledged. Concurrent writes share a sync.
	SyncAlways SyncMode = iota
	// SyncInterval acknowledges writes immediately and syncs periodically, at the interval PebbleOptions.SyncEvery. A
	// power loss or server crash can therefore lose the most recent acknowledged writes. The window of loss is one
	// interval plus the duration of a sync.
	SyncInterval
	// SyncNever leaves syncing to the operating system and to Pebble, which syncs a log file when it is full. Even a
	// server crash can lose the last 32 KiB of writes, because Pebble passes its log to the operating system in blocks
	// of that size.
	SyncNever
)

// String returns "always", "interval" or "never".
func (m SyncMode) String() string {
	return [...]string{"always", "interval", "never", "invalid"}[min(m, SyncNever+1)]
}

// ParseSyncMode parses the output of SyncMode.String.
func ParseSyncMode(s string) (SyncMode, error) {
	for m := SyncAlways; m <= SyncNever; m++ {
		if m.String() == s {
			return m, nil
		}
	}
	return 0, fmt.Errorf(`sync mode must be "always", "interval" or "never", but is %q`, s)
}
