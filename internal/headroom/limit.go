package headroom

// LimitExtension is embedded in kv.Hello and rpc.Local. Like Extension, it adds nothing to their public API.
type LimitExtension struct{ bytes int64 }

func (e *LimitExtension) limit() *int64 { return &e.bytes }

// MemoryLimit returns the limit of a server's in-memory store, as stated in a *kv.Hello or an *rpc.Local. It is 0 for a
// store on disk, for a server that bounds no database, and for an older release.
func MemoryLimit(of interface{ limit() *int64 }) *int64 { return of.limit() }
