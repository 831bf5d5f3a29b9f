package contract

import (
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/contract/cut"
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/contract/replication"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/node/kv"
)

// Server is what transports and reports use of a node.Process, beyond its public methods.
type Server interface {
	// Handover handles [Peers.Handover]. It never blocks.
	Handover(HandoverRequest) HandoverState
	// BeginSnapshot returns the server's part in a new snapshot.
	BeginSnapshot() (cut.Session, error)

	// The next four methods return nil if the server has no store.

	Census() census.Server
	Feed() feed.Owner
	Restore() restoring.Server
	// Replication describes the server's key ranges and their replicas, without sending an RPC.
	Replication() *replication.Status

	// InSyncReplicas returns the lowest number of other replicas that are up and in sync, among the key ranges that the
	// server is serving. A server without such ranges, as during a long handover, has no write that a replica could
	// lack. It counts the replicas that the ring assigns to it and that are up. Unlike Replication, this method never
	// reads the store.
	InSyncReplicas() int
	// ReplicaAddrs returns the other replicas of the key ranges that the server is serving, whether they are up or down.
	ReplicaAddrs() []string
}

// WithoutStore returns the Server of a process that has no store, or whose store only an application can reach.
func WithoutStore() Server { return storeless{} }

type storeless struct{}

func (storeless) Handover(HandoverRequest) HandoverState { return HandoverDeclined }
func (storeless) BeginSnapshot() (cut.Session, error)    { return nil, kv.ErrNotReady }
func (storeless) Census() census.Server                  { return nil }
func (storeless) Feed() feed.Owner                       { return nil }
func (storeless) Restore() restoring.Server              { return nil }
func (storeless) Replication() *replication.Status       { return nil }
func (storeless) InSyncReplicas() int                    { return 0 }
func (storeless) ReplicaAddrs() []string                 { return nil }
