package contract

// Roles extends resp.Ring, so that Redis clients see a ring as a master with replicas. Its methods do not block. See
// docs/decisions/0047-sentinel-replicas.md.
type Roles interface {
	// InSyncReplicas returns how many other servers have a current replica of each key that this server owns.
	InSyncReplicas() int
	// Master returns the address that this server's Sentinel names for a database of the stand-alone port. The port is 0
	// if there is none.
	Master(db int) (host string, port int)
}
