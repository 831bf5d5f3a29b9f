package node

import "github.com/chordkv/chord/node/kv"

// Errors to test for with errors.Is. Package kv documents each of them.
var (
	// ErrAnother means that an RPC reached a different replica than the caller intended. Either another server now runs
	// at the address, or the server has lost data and therefore counts as a new replica.
	ErrAnother = kv.ErrAnother
	// ErrApart means that the ring does not support multi-key transactions.
	ErrApart = kv.ErrApart
	// ErrClockSkew means that a server's clock is wrong.
	ErrClockSkew = kv.ErrClockSkew
	// ErrCondition means that the key does not satisfy the operation's condition.
	ErrCondition = kv.ErrCondition
	// ErrConsistency means that fewer replicas responded than the consistency level requires.
	ErrConsistency = kv.ErrConsistency
	// ErrQueued means that an attempt waited too long behind another operation. It also matches ErrConsistency.
	ErrQueued = kv.ErrQueued
	// ErrCorrupt means that a stored record fails its checksum.
	ErrCorrupt = kv.ErrCorrupt
	// ErrEncryption means a TLS mismatch: one server uses TLS and the other uses plaintext.
	ErrEncryption = kv.ErrEncryption
	// ErrForgotten means that a retry came too late to be deduplicated. No server remembers whether the original
	// request was applied.
	ErrForgotten = kv.ErrForgotten
	// ErrInvalid means that the request is malformed or exceeds a limit.
	ErrInvalid = kv.ErrInvalid
	// ErrKeysClosed means that the key is unavailable because it has lost its quorum.
	ErrKeysClosed = kv.ErrKeysClosed
	// ErrMinority means that the server rejected a request because most servers in the cluster appear to have failed.
	// Current servers never return this error. It remains so that clients can recognize it in responses from older
	// servers.
	ErrMinority = kv.ErrMinority
	// ErrNoNode means that an RPC was addressed to a virtual node that the server does not host.
	ErrNoNode = kv.ErrNoNode
	// ErrNotSent means that an RPC definitely did not reach the peer.
	ErrNotSent = kv.ErrNotSent
	// ErrNoRoute means that a lookup did not reach the key's owner.
	ErrNoRoute = kv.ErrNoRoute
	// ErrNotFilled means that a replica's data is not yet in sync with the owner's.
	ErrNotFilled = kv.ErrNotFilled
	// ErrNotOwner means that the node does not own the key.
	ErrNotOwner = kv.ErrNotOwner
	// ErrNotReady means that the server has not joined a ring yet, or has left its ring.
	ErrNotReady = kv.ErrNotReady
	// ErrPassedOver means that a recursive lookup skipped a node because the node did not respond.
	ErrPassedOver = kv.ErrPassedOver
	// ErrRingExists means that bootstrapping a new ring has stopped because a peer already belongs to a ring.
	ErrRingExists = kv.ErrRingExists
	// ErrSilent means that the key's owner does not respond and has not been replaced yet.
	ErrSilent = kv.ErrSilent
	// ErrOverdue means that a write did not reach the key's owner before its deadline. The attempt was not applied.
	ErrOverdue = kv.ErrOverdue
	// ErrStale is kept for compatibility and is never returned. It used to mean that a server had been down for too
	// long.
	ErrStale = kv.ErrStale
	// ErrStore means that the store has failed for a reason other than ErrStoreFull or ErrCorrupt.
	ErrStore = kv.ErrStore
	// ErrStoreFull means that a replica is out of disk space or memory.
	ErrStoreFull = kv.ErrStoreFull
	// ErrSuperseded means that the owner of a key range is being replaced. The election of a new owner has started, so
	// the replicas reject requests from the previous owner.
	ErrSuperseded = kv.ErrSuperseded
	// ErrTaken means that another server in the ring has the same identity.
	ErrTaken = kv.ErrTaken
	// ErrTooManyWatches means that the client or the server has reached its limit of open watches.
	ErrTooManyWatches = kv.ErrTooManyWatches
	// ErrUnknown means that a write may or may not take effect.
	ErrUnknown = kv.ErrUnknown
	// ErrUnreachable means that the peer refused or reset the connection, or did not respond in time.
	ErrUnreachable = kv.ErrUnreachable
	// ErrWrongCluster means that the peer belongs to a different cluster.
	ErrWrongCluster = kv.ErrWrongCluster
)
