package node_test

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// A server that returns with its identity but without its records gets the records at once. The owners do not wait for
// the former replica, however long Config.Grace is.
func TestBackWithoutRecords(t *testing.T) {
	for seed := range testtier.Pick[uint64](2, 4) {
		inCluster(t, seed, node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(5, 2)
			c.converge(30 * time.Second)
			keys := c.putMany(300)
			c.kill(procs[2])
			time.Sleep(time.Duration(seed) * time.Second)
			back := c.restart(procs[2].id, procs[2].addr, store.NewMemory())
			if err := back.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
				c.t.Fatal(err)
			}
			c.converge(30 * time.Second)
			c.copies(30*time.Second, keys)
			c.kill(procs[3]) // any other server would do
			c.wantAll(keys)
		})
	}
}
