package node_test

import (
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// Two rings merge if any server of one ring meets any server of the other.
func TestOneMeetingMergesRings(t *testing.T) {
	for seed := range uint64(10) {
		cfg := node.DefaultConfig()
		cfg.HealInterval = time.Hour
		inCluster(t, seed, cfg, func(c *cluster) {
			large := c.bootstrap(8, 1)
			small := c.start(1)
			if err := small.Create(); err != nil {
				c.t.Fatal(err)
			}
			c.join(small, 1)
			time.Sleep(time.Minute)
			small.Meet(c.t.Context(), large[seed%8].addr)
			c.ideal(30 * time.Second)
		})
	}
}
