package contract

// OpReleaser is a door.Local whose method DoEach does not use an operation after it has answered it. The frontends then
// reuse their lists of operations.
type OpReleaser interface{ ReleasesOps() }
