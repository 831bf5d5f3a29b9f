package census

import "time"

// ReplicaQuery asks how many replicas have the writes that some key ranges have committed so far. It serves WAIT.
type ReplicaQuery struct {
	// Want is the number of replicas, without the owner, at which an owner stops waiting for the writes in flight.
	Want int
	// Patience limits that wait. A client sets it for each owner, from the time that is left.
	Patience time.Duration
	// Age is the time since the caller's oldest write began. An owner does not vouch for a write that a failover may have
	// lost since then.
	Age time.Duration
	// Origin is the Version.Origin of the server that has acknowledged all of the caller's writes in the key ranges, or 0
	// if the caller does not know of one such server.
	Origin uint64
}

// ReplicaCount is the answer to a ReplicaQuery.
type ReplicaCount struct {
	Replicas int  // the lowest number among the key ranges, without their owners
	Complete bool // the ring keeps no more replicas than that
}
