package headroom

// Report describes the space in a server's store. A server of an older release sends the zero Report.
type Report struct {
	// Threatened is true if tombstones will soon stop writes, unless they are purged.
	Threatened bool
	// FreeBytes is the free space on the store's disk. It is 0 for an in-memory store, or if the space is unknown.
	FreeBytes int64
	// ClaimedBytes is the disk space that the large transactions which this server is committing need on each replica.
	ClaimedBytes int64
}

// Extension is embedded in kv.Granted. It has no exported field or method, so the report does not become public.
type Extension struct{ report Report }

func (e *Extension) extension() *Extension { return e }

// Of returns the report in a *kv.Granted. It is zero if the request listed any key range.
func Of(granted interface{ extension() *Extension }) *Report { return &granted.extension().report }
