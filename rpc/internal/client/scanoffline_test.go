package client

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/chordkv/chord/ring"
)

// However the two listings are cut into pages, a scan meets each key once, in order, and reads those that wait.
func TestScanAddsWaitingKeys(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	s := &scan{arc: ring.Arc{After: ring.ID{200}, Through: ring.ID{200}}}
	for range 500 {
		var all, inRing, waiting []listed
		for i := range 40 {
			k, where := listed{id: ring.ID{byte(201 + 6*(i/2))}, key: []byte{byte(i)}}, rng.IntN(4)
			if where&2 != 0 {
				waiting = append(waiting, k)
			}
			if where&1 != 0 {
				inRing = append(inRing, listed{id: k.id, key: k.key, current: true})
			}
			if k.current = where == 1; where != 0 {
				all = append(all, k)
			}
		}
		home := rangeListing{keys: waiting, complete: true}
		if n := 1 + rng.IntN(30); n <= len(waiting) {
			home = rangeListing{keys: waiting[:n]}
		}
		page := rangeListing{through: ring.ID{byte(201 + rng.IntN(120))}, complete: true}
		page.keys = slices.DeleteFunc(inRing, func(k listed) bool { return s.offset(page.through).Less(s.offset(k.id)) })
		if n := 1 + rng.IntN(30); n <= len(page.keys) {
			page.keys, page.complete = page.keys[:n], false
		}
		got := s.addWaiting(page, home)
		n := len(got.keys)
		skips := got.complete && n < len(all) && !s.offset(got.through).Less(s.offset(all[n].id))
		if n > 0 && !reflect.DeepEqual(got.keys, all[:n]) || skips || n == 0 && !got.complete {
			t.Fatalf("%+v and %+v give %+v", page, home, got)
		}
	}
}
