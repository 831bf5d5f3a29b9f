package contract

import (
	"context"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/contract/cut"
	"github.com/chordkv/chord/ring"
)

// Client lies behind the accessor of rpc.Client.
type Client interface {
	// CountKeys returns the sizes of some databases within key ranges that do not overlap. It normally sends one request
	// to each server that owns a part of the ranges, and retries until ctx ends. The result reflects all writes that were
	// acknowledged before the call. If a server has no counts, the error is census.ErrUncounted.
	CountKeys(ctx context.Context, arcs []ring.Arc, databases census.Set) (census.Sizes, error)
	// CountReplicas is like CountKeys, but asks the owners a query. The error is census.ErrUncounted if an owner
	// cannot tell, for example because it runs an earlier release.
	CountReplicas(ctx context.Context, arcs []ring.Arc, q census.ReplicaQuery) (census.ReplicaCount, error)
	// UseOneConnection sends the first few small operations on the connection that the client's Hello has opened. They
	// cost more CPU time there, but save the three round trips of a faster connection. Call it before any operation.
	UseOneConnection()
	// DialSnapshot returns a server's part in a snapshot. It does not wait for the connection.
	DialSnapshot(addr string) (cut.Remote, error)
	// RequireQuorum has the effect of forced.RequireQuorum on all further calls.
	RequireQuorum()
}
