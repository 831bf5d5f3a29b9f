package owner

import (
	"slices"
	"testing"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Both voters have reported the same old ballot, but only one of them has done so after the newer election.
func TestSurveyAloneShowsNoOutdatedDisk(t *testing.T) {
	var reported []string
	events := &kv.Events{Outdated: func(replica ring.Ref, _ ring.Arc) { reported = append(reported, replica.Addr) }}
	group := []kv.Member{{Process: ring.ID{1}, Birth: 1, Addr: "late"}, {Process: ring.ID{2}, Birth: 1, Addr: "rolled back"}}
	old := []kv.Holding{{Deed: kv.Promise{Arc: ring.FullArc(), Filled: kv.Ballot{Epoch: 1}}}}
	e := &Election{
		Node:   &Node{owner: &Owner{Env: &env.Env{Events: events}}},
		Voters: []*Voter{{Member: group[0], Seen: old}, {Member: group[1], Seen: old, granted: old}},
	}
	e.reportOutdatedVoters(&Span{Arc: ring.FullArc(), newest: kv.Promise{Group: group, Synced: kv.Ballot{Epoch: 2}, SyncedMembers: group}})
	if want := []string{"rolled back"}; !slices.Equal(reported, want) {
		t.Errorf("got reports of %q, want %q", reported, want)
	}
}
