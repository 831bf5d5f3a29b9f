package replica

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// The old requests of a bulk copy do not enter the table. The server must then not attest that it has never seen them,
// but it remains a witness for other key ranges.
func TestBulkCopyOmitsOldRequests(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		cfg, rt := kv.DefaultConfig(), kv.NewLive()
		defer rt.Close()
		e, r := new(env.Env), new(Replica)
		e.Init(&cfg, kv.Identity{}, "", nil, rt, new(kv.Events))
		if err := r.Init(e, ring.ID{}, nil); err != nil {
			t.Fatal(err)
		}
		copied, other := ring.ID{2}, ring.ID{9}
		r.Promises.Load([]kv.Promise{{Arc: ring.Arc{After: ring.ID{1}, Through: ring.ID{3}}, Promised: kv.Ballot{Epoch: 1}}})
		records := make([]kv.Record, 2*cfg.BatchRecords)
		for i := range records {
			records[i] = kv.Record{Place: copied, Request: kv.RequestID{byte(i), byte(i >> 8), 1}, Version: kv.Version{Time: hlc.WallOf(time.Now())}}
		}
		time.Sleep(time.Hour)
		records[0].Version.Time = hlc.WallOf(time.Now())
		for range 2 * maxJoins {
			r.Remember(records)
		}
		_, recent := r.Requests().Find(records[0].Request)
		_, old := r.Requests().Find(records[1].Request)
		if !recent || old {
			t.Errorf("knows the recent request: %v; knows an old one: %v", recent, old)
		}
		if in, out := !r.Younger(copied, 0, time.Second), !r.Younger(other, 0, time.Second); in || !out {
			t.Errorf("a witness in the copied range: %v; elsewhere: %v", in, out)
		}
	})
}
