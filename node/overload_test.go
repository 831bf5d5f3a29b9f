package node_test

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/node"
)

// Under severe overload, a failed repair is retried less often, but still succeeds once its cause has gone.
func TestRepairBacksOffUnderSevereOverload(t *testing.T) {
	inCluster(t, 617, node.DefaultConfig(), func(c *cluster) {
		procs, signals := c.withLateness(lateness.MaxGrace)
		keys := c.putMany(10)
		c.setFault(procs[2].addr, node.ErrInvalid)
		time.Sleep(2 * c.cfg.RepairInterval)
		calls := func() int {
			before := c.callsMade()
			time.Sleep(2 * time.Minute)
			return c.callsMade() - before
		}
		usual := calls()
		for _, s := range signals {
			s.widespread.Store(true)
		}
		if late := calls(); late > usual*2/3 {
			c.t.Errorf("got %d RPCs under overload and %d without, want at most two thirds", late, usual)
		}
		c.setFault(procs[2].addr, nil)
		c.copies(time.Minute, keys)
	})
}
