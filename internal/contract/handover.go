package contract

import (
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// HandoverRequest asks a server to serve a key range until the candidate has its records. The candidate repeats the
// request to learn the state of the handover. See node/internal/owner/handover.go.
type HandoverRequest struct {
	Candidate kv.Member
	Arc       ring.Arc
	// InSync is the ballot whose writes the candidate accepts in all of Arc, or zero.
	InSync kv.Ballot
	// Replaces is zero in a request to the owner. Otherwise it asks a replica to become the interim owner, provided
	// that the newest records of the range still belong to this ballot.
	Replaces kv.Ballot
}

// HandoverState is the response to a HandoverRequest. The values are part of the wire protocol.
type HandoverState uint32

const (
	// HandoverDeclined means that the server cannot fill the candidate, or does not know this RPC.
	HandoverDeclined HandoverState = iota
	// HandoverNotServing means that the server does not own the range, or has no quorum for it.
	HandoverNotServing
	// HandoverYielding is like HandoverFilling, but the server wants to give up its key ranges soon.
	HandoverYielding
	// HandoverFilling means that the candidate should ask again later.
	HandoverFilling
	// HandoverReady means that the candidate lacks only a few records, and should run its election now.
	HandoverReady
)
