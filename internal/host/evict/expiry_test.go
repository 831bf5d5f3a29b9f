package evict

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// execute is a collection.Ring that bypasses admission and ignores conditions.
func (s *fakeServer) execute(ops []node.Op) []node.Answer {
	answers := make([]node.Answer, len(ops))
	for i, op := range ops {
		a, place := &answers[i], ring.BySlot.Of(op.Key)
		if a.Index = i; !op.Reads() {
			_, a.Err = s.records.Apply([]node.Record{{
				Place: place, Key: op.Key, Value: op.Value, Form: op.Form, Expires: op.Expires, Tombstone: op.Kind == node.OpDelete,
				Version: node.Version{Time: s.version.Add(1)},
			}})
		} else if r, _, _ := s.records.GetAt(place, op.Key); r.Exists() {
			a.Result = node.Result{Found: true, Value: r.Value, Form: r.Form, Version: r.Version}
		}
	}
	return answers
}

// putList stores a large list of 8 KB elements, as an import does.
func (s *fakeServer) putList(key []byte, elements int, expires int64) {
	s.t.Helper()
	sizes := collection.SizesFor(mebibyte)
	head, err := collection.Build(node.List, key, s.execute, sizes, func(_ func([][]byte) []byte, visit func([][]byte) error) (err error) {
		for i := 0; i < elements && err == nil; i++ {
			err = visit([][]byte{make([]byte, 8000)})
		}
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.execute([]node.Op{{Kind: node.OpPut, Key: key, Value: head, Form: node.List, Expires: expires}})
	collection.CommitBuilt(node.List, key, head, s.execute, sizes)
}

// The space of expired data is reused before a live key is evicted or a write is refused. The fake server has no
// periodic sweeps.
func TestExpiredDataGoesFirst(t *testing.T) {
	const live, expiring, later = 10, 100, 1000
	for name, write := range map[string]func(s *fakeServer, expires int64){
		"strings": func(s *fakeServer, expires int64) {
			for i := range expiring {
				op := put(1, live+i, 8000)
				op.Expires = expires
				s.execute([]node.Op{op})
			}
		},
		"pages": func(s *fakeServer, expires int64) { s.putList(keyOf(1, live), expiring, expires) },
	} {
		for _, policy := range []string{"allkeys-lru", "noeviction"} {
			t.Run(name+" "+policy, func(t *testing.T) {
				raced.Bubble(t, func(t *testing.T) {
					s := start(t, "1=1MiB,"+policy, store.NewMemory())
					s.fill(1, 0, live)
					write(s, time.Now().Add(time.Second).UnixMilli())
					time.Sleep(2 * time.Second)
					if policy == "noeviction" { // such keys are not sampled, so only the periodic sweep finds them
						for s.Expire() {
						}
					}
					s.fill(1, later, later+expiring)
					if got := s.kept(1, 0, live) + s.kept(1, later, later+expiring); got != live+expiring {
						t.Errorf("got %d live keys, want %d", got, live+expiring)
					}
				})
			})
		}
	}
}

// The mark on a collection is only a hint, so it must not delete pages that a head refers to.
func TestLivePagesSurviveSweep(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		s := start(t, "1=1MiB,noeviction", store.NewMemory())
		s.putList(keyOf(1, 0), 140, 0)
		d := s.byNumber[1]
		before := d.used.Load()
		id, _ := collection.OfValue(s.execute([]node.Op{{Kind: node.OpGet, Key: keyOf(1, 0)}})[0].Result.Value)
		d.markHeadless(id)
		time.Sleep(time.Second)
		if used, candidates := d.used.Load(), d.candidates.Load(); used != before || candidates != 0 {
			t.Errorf("got %d bytes and %d candidates, want %d and 0", used, candidates, before)
		}
	})
}
