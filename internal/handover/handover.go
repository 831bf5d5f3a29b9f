// Package handover defines the RPC with which a candidate asks the owner of a key range to fill it before its election.
// The package connects node to its transports without adding to their public APIs. The protocol is described in
// node/internal/owner/handover.go.
package handover

import (
	"context"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Request asks a server to serve a key range until the candidate has its records. The candidate repeats the request to
// learn the state of the handover.
type Request struct {
	Candidate kv.Member
	Arc       ring.Arc
	// InSync is the ballot whose writes the candidate accepts in all of Arc, or zero.
	InSync kv.Ballot
	// Replaces is zero in a request to the owner. Otherwise it asks a replica to become the interim owner, provided
	// that the newest records of the range still belong to this ballot.
	Replaces kv.Ballot
}

// State is the response to a Request. The values are part of the wire protocol.
type State uint32

const (
	// Declined means that the server cannot fill the candidate, or does not know this RPC.
	Declined State = iota
	// NotServing means that the server does not own the range, or has no quorum for it.
	NotServing
	// Yielding is like Filling, but the server wants to give up its key ranges soon.
	Yielding
	// Filling means that the candidate should ask again later.
	Filling
	// Ready means that the candidate lacks only a few records, and should run its election now.
	Ready
)

// Caller is implemented by a kv.Peers, or by the result of its method Callbacks, that can send a Request.
type Caller interface {
	Handover(ctx context.Context, to kv.Member, req Request) (State, error)
}

// Handle passes a Request to a *node.Process, and returns Declined for any other type. It never blocks. Package node
// sets it during initialization.
var Handle func(process any, req Request) State
