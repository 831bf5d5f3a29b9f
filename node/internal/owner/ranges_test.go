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
