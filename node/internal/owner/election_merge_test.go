package owner

import (
	"slices"
	"testing"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

func TestSource(t *testing.T) {
	const self, replica, owner = 0, 1, 2
	for _, test := range []struct {
		filled [3]uint64
		want   int
	}{
		{[3]uint64{2, 2, 2}, self},
		{[3]uint64{1, 2, 2}, owner},
		{[3]uint64{1, 3, 2}, replica},
	} {
		var voters []*Voter
		for i, epoch := range test.filled {
			promise := kv.Promise{Filled: kv.Ballot{Epoch: epoch}, Group: []kv.Member{{Process: ring.ID{owner}, Birth: 1}}}
			voters = append(voters, &Voter{Member: kv.Member{Process: ring.ID{byte(i)}, Birth: 1}, Seen: []kv.Holding{{Deed: promise}}})
		}
		from := source(voters, func(v *Voter) *kv.Holding { return &v.Seen[0] })
		if got := slices.Index(voters, from); got != test.want {
			t.Errorf("with the records of the ballots %v: got voter %d, want %d", test.filled, got, test.want)
		}
	}
}
