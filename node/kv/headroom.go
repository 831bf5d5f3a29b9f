package kv

// Headroom describes the space in a server's store. A server of an older release sends the zero Headroom.
type Headroom struct {
	// Threatened is true if tombstones will soon stop writes, unless they are purged.
	Threatened bool
	// FreeBytes is the free space on the store's disk. It is 0 for an in-memory store, or if the space is unknown.
	FreeBytes int64
	// ClaimedBytes is the disk space that the large transactions which this server is committing need on each replica.
	ClaimedBytes int64
}
