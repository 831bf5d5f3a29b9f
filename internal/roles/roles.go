package roles

// Ring is an optional extension of resp.Ring. Its methods do not block.
type Ring interface {
	// InSyncReplicas returns how many other servers have a current replica of each key that this server owns.
	InSyncReplicas() int
	// Master returns the address that this server's Sentinel names for a database of the stand-alone port. The port is 0
	// if there is none.
	Master(db int) (host string, port int)
}

// Session is implemented by the sessions of package resp.
type Session interface {
	// ReportAsReplica makes a new session report the role of a replica. The session still runs every command.
	ReportAsReplica()
}

// ReplicaAddr returns the field of a *gossip.Standalone that holds the address of the replica port. Package gossip sets
// the variable during initialization.
var ReplicaAddr func(standalone any) *string
