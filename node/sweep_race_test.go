package node_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// slowPromises is a store that delays the next write of its promises.
type slowPromises struct {
	node.Store
	delay atomic.Int64
}

func (s *slowPromises) SetDeeds(gone []ring.ID, promises []node.Promise) error {
	time.Sleep(time.Duration(s.delay.Swap(0)))
	return s.Store.SetDeeds(gone, promises)
}

// A learner is saving the result that makes it a replica. The sweep still sees the earlier promise, with the same ballot,
// but must not drop the records.
func TestSweepSparesNewReplica(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		procs, key := c.bootstrap(4, 1), []byte("key")
		c.put(procs[0], "key", "value")
		time.Sleep(time.Second)
		replicas, rest := c.replicasAndRest(key)
		c.kill(rest[0])
		disk := &slowPromises{Store: rest[0].store}
		rest[0].store = disk
		learner := c.bringBack(rest[0], replicas[0])
		c.converge(time.Minute)

		ctx, arc, ballot := c.t.Context(), arcOfKey("key"), node.Ballot{Epoch: 1 << 62, Owner: ring.ID{1}}
		granted, err := learner.Grant(ctx, node.Member{}, ballot, []ring.Arc{arc})
		if err != nil {
			c.t.Fatal(err)
		}
		record, _, _ := replicas[0].store.Get(key)
		if _, err := disk.Apply([]node.Record{record}); err != nil {
			c.t.Fatal(err)
		}
		disk.delay.Store(int64(10 * c.cfg.SweepInterval))
		result := node.Promise{Arc: arc, Settled: ballot, Filled: ballot, Group: []node.Member{granted.Member}}
		if err := learner.Settle(ctx, node.Member{}, []node.Promise{result}); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(time.Millisecond)
		if !c.storedOn([]*process{learner}, key) {
			c.t.Error("the sweep has dropped the record of a replica")
		}
	})
}
