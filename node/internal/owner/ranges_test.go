package owner

import (
	"testing"

	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A server does not take keys for which it has promised a newer ballot since the election. When two adjacent ranges
// merge, the result has the later Since of the two.
func TestTakePossession(t *testing.T) {
	at := func(b byte) ring.ID { return ring.ID{b} }
	arc := func(after, through byte) ring.Arc { return ring.Arc{After: at(after), Through: at(through)} }
	var promised replica.Promises
	promised.Load([]kv.Promise{{Arc: arc(10, 20), Promised: kv.Ballot{Epoch: 9}}, {Arc: arc(20, 40), Promised: kv.Ballot{Epoch: 5}}})
	var own Ranges
	const long, now = 1, 2
	own.take(&promised, &Range{Arc: arc(5, 15), Ballot: kv.Ballot{Epoch: 9}})
	own.take(&promised, &Range{Arc: arc(10, 30), Ballot: kv.Ballot{Epoch: 5}, Since: long}, &Range{Arc: arc(30, 40), Ballot: kv.Ballot{Epoch: 5}, Since: now})
	list := own.All()
	if len(list) != 2 || list[0].Arc != arc(5, 15) || list[1].Arc != arc(20, 40) || list[1].Since != now {
		for _, e := range list {
			t.Errorf("got %v by %v since %v", e.Arc, e.Ballot, e.Since)
		}
	}
	if lost := own.dropSuperseded([]kv.Promise{{Arc: arc(0, 12), Promised: kv.Ballot{Epoch: 10}}}); len(lost) != 1 || own.At(at(11)) != nil || own.At(at(13)) == nil {
		t.Errorf("a newer promise takes %d estates and leaves %v", len(lost), own.All())
	}
}

// One election can give the parts of a hash tag the same replicas in different orders.
func TestRangesMergeInAnyReplicaOrder(t *testing.T) {
	part := func(after byte, addrs ...string) *Range {
		rng := &Range{Arc: ring.Arc{After: ring.ID{after}, Through: ring.ID{after + 1}}, Ballot: kv.Ballot{Epoch: 1}}
		for _, addr := range addrs {
			rng.Group = append(rng.Group, kv.Member{Addr: addr})
		}
		return rng
	}
	var own Ranges
	own.set([]*Range{part(1, "a", "b", "c"), part(2, "a", "c", "b"), part(3, "a", "c", "d")})
	if list := own.All(); len(list) != 2 || list[0].Arc != (ring.Arc{After: ring.ID{1}, Through: ring.ID{3}}) {
		t.Errorf("got %d ranges, starting with %v; want only the first two parts merged", len(list), list[0].Arc)
	}
}
