package node_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
)

// Founders that wait for the last one neither connect every pair nor keep calling their seed.
func TestManyFoundersCallFewPeers(t *testing.T) {
	const founders, seed = 40, "0:1"
	raced.Bubble(t, func(t *testing.T) {
		all := map[string]*node.Assembly{}
		candidates := map[string]node.Candidate{}
		for i := range founders {
			c := node.Candidate{Process: node.Identity{Process: [16]byte{byte(i + 1), 15: 1}, VNodes: 1, Incarnation: 1}, Addr: fmt.Sprintf("%d:1", i)}
			all[c.Addr], candidates[c.Addr] = node.NewAssembly(c, founders), c
		}
		var mu sync.Mutex
		pairs, calls, clusters := map[[2]string]bool{}, map[string]int{}, map[node.ClusterID]int{}
		var tasks sync.WaitGroup
		for from, a := range all {
			hello := func(_ context.Context, to string) (node.Hello, error) {
				mu.Lock()
				defer mu.Unlock()
				pairs[[2]string{from, to}] = true
				calls[to]++
				var request node.Hello
				a.Tell(&request)
				all[to].Hear(&request)
				response := node.Hello{Process: candidates[to].Process, Addr: to}
				all[to].Tell(&response)
				return response, nil
			}
			tasks.Go(func() {
				if from == "1:1" {
					time.Sleep(10 * time.Second)
				}
				rt := node.NewLive()
				defer rt.Close()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, cluster, err := a.Gather(ctx, rt, time.Second, hello, func(context.Context) []string { return []string{seed} }, nil)
				if err != nil {
					t.Errorf("%s: %v", from, err)
				}
				mu.Lock()
				defer mu.Unlock()
				clusters[cluster]++
			})
		}
		tasks.Wait()
		if len(clusters) != 1 || len(pairs) > 16*founders || calls[seed] > 12*founders {
			t.Errorf("got %d clusters, %d connections and %d calls to the seed", len(clusters), len(pairs), calls[seed])
		}
	})
}
