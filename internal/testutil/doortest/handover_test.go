package doortest

import (
	"errors"
	"testing"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
)

// A request for a handover reaches the owner over an encrypted connection. Other tests would not notice if it did not,
// because the candidate then copies the records itself.
func TestHandoverRPC(t *testing.T) {
	servers := Start(t, 2)
	owned, foreign := servers[0].Core.OwnedArcs()[0], servers[1].Core.OwnedArcs()[0]
	g, err := servers[0].Core.Grant(t.Context(), node.Member{}, node.Ballot{}, []ring.Arc{owned})
	if err != nil {
		t.Fatal(err)
	}
	promise := g.Holdings[0].Deed
	owner, candidate := promise.Group[0], promise.Group[1]
	foreignBallot := node.Ballot{Epoch: promise.Filled.Epoch, Owner: foreign.Through}
	caller := servers[1].Peers.Internal(contract.InModule{})
	for _, test := range []struct {
		name string
		req  contract.HandoverRequest
		want contract.HandoverState
		err  error
	}{
		{"in sync", contract.HandoverRequest{Candidate: candidate, Arc: owned, InSync: promise.Filled}, contract.HandoverReady, nil},
		{"behind", contract.HandoverRequest{Candidate: candidate, Arc: owned}, contract.HandoverFilling, nil},
		{"for another server", contract.HandoverRequest{Candidate: owner, Arc: owned}, contract.HandoverDeclined, access.ErrDenied},
		{"without a candidate", contract.HandoverRequest{Arc: owned}, contract.HandoverDeclined, node.ErrInvalid},
		{"to a replica", contract.HandoverRequest{Candidate: candidate, Arc: foreign}, contract.HandoverNotServing, nil},
		{"to an interim owner", contract.HandoverRequest{Candidate: candidate, Arc: foreign, Replaces: foreignBallot}, contract.HandoverFilling, nil},
	} {
		if got, err := caller.Handover(t.Context(), owner, test.req); got != test.want || !errors.Is(err, test.err) {
			t.Errorf("%s: got %v, %v; want %v, %v", test.name, got, err, test.want, test.err)
		}
	}
}
