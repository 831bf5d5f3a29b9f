package rpc_test

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// A damaged vote arrives with its marks. A caller that would ignore them gets an error.
func TestDamagedVote(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serve(t, &stub{grant: func(node.Member, node.Ballot, []ring.Arc) (node.Granted, error) {
			held := node.Holding{Deed: node.Promise{Arc: ring.FullArc()}, Damaged: true, Unreadable: true}
			vote := node.Granted{Member: node.Member{Process: ring.ID{1}, Birth: 1}, Holdings: []node.Holding{held}}
			return node.Granted{}, &contract.DamagedVoteError{Vote: vote}
		}}, rpc.ServerOptions{})
		vote, err := newPeers(t).Grant(t.Context(), node.Member{Addr: s.addr}, node.Ballot{}, []ring.Arc{ring.FullArc()})
		if err != nil || !vote.Holdings[0].Damaged || !vote.Holdings[0].Unreadable {
			t.Errorf("got %+v, %v; want a damaged and unreadable holding", vote, err)
		}
		_, err = chordv1.NewReplicaServiceClient(dial(t, s.addr)).Grant(t.Context(), &chordv1.GrantRequest{})
		if err == nil || !strings.Contains(err.Error(), "corruption") {
			t.Errorf("without accepts_damage: got %v, want an error that names the corruption", err)
		}
	})
}
