package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// An owner completes all three commits of a transaction before it promises a candidate's ballot, also if its replicas
// are distant. A commit that overlaps the promises may reach only some replicas, which the election must then compare.
func TestOwnerFinishesTransactionBeforePromise(t *testing.T) {
	for _, roundTrip := range []time.Duration{20 * time.Millisecond, 150 * time.Millisecond} {
		for i, step := range []string{"journal", "keys", "deletion"} {
			t.Run(fmt.Sprint(roundTrip, "/", step), func(t *testing.T) {
				inTaggedCluster(t, 1, 3, func(*cluster) {}, func(c *cluster, procs []*process) {
					for _, p := range procs {
						c.setFar(p.addr, roundTrip-delay)
					}
					c.converge(time.Minute)
					time.Sleep(10 * time.Second) // for the estimates of the round-trip time
					journal := kv.JournalOf([]byte("{a}1"))
					old := c.at(successorIn(liveRefs(c), ring.BySlot.Of(journal)).Addr)
					done := make(chan error, 1)
					began := time.Now()
					go func() { done <- c.txn(old, putOp("{a}1", "x"), putOp("{a}2", "y")) }()
					time.Sleep(time.Duration(i)*roundTrip + roundTrip/4)

					arcs := []ring.Arc{old.Status().Nodes[0].View.Arc()}
					if _, err := old.Grant(c.t.Context(), node.Member{}, later(1), arcs); err != nil {
						c.t.Fatal(err)
					}
					if took := time.Since(began); took > 3*roundTrip+delay {
						c.t.Errorf("promised after %v, want three round trips", took)
					}
					time.Sleep(delay) // the commit has waited for only one of two equally distant replicas
					for _, p := range procs {
						if r, _, err := p.disk().Get(journal); err != nil || !r.Tombstone {
							c.t.Errorf("%s has not deleted the journal (error %v)", p.addr, err)
						}
					}
					if err := <-done; err != nil {
						c.t.Error(err)
					}
				})
			})
		}
	}
}
