package node_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// However many reads of large values arrive together, the owner holds only some of the values at a time, and answers
// every read. A single server gathers the reads, and a replicated ring confirms them.
func TestLargeReadsTakeTurns(t *testing.T) {
	const reads, valueBytes, mostHeld = 100, 1 << 20, 16 << 20
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " servers"), func(t *testing.T) {
			inCluster(t, 35, node.DefaultConfig(), func(c *cluster) {
				p := c.withCapacities(slices.Repeat([]int64{1 << 30}, n)...)[0]
				key := c.ownKeys(p, 1)[0]
				if _, err := p.Do(c.t.Context(), put(key, strings.Repeat("v", valueBytes), node.Always)); err != nil {
					c.t.Fatal(err)
				}
				c.converge(time.Minute)
				var pending sync.WaitGroup
				pending.Add(reads)
				p.ServeAll(c.t.Context(), slices.Repeat([]node.Op{{Kind: node.OpGet, Key: []byte(key)}}, reads), func(answers []node.Answer) {
					if held := len(answers) * valueBytes; held > mostHeld {
						c.t.Errorf("%d bytes were held together, want at most %d", held, mostHeld)
					}
					for _, a := range answers {
						if a.Err != nil || len(a.Result.Value) != valueBytes {
							c.t.Errorf("read %d: got %d bytes, %v", a.Index, len(a.Result.Value), a.Err)
						}
						pending.Done()
					}
				})
				pending.Wait()
			})
		})
	}
}
