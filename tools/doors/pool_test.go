package doors_test

import (
	"fmt"
	"testing"

	"github.com/chordkv/chord/tools/doors/servers"
)

// A node-redis pool whose connections reach all servers, as behind a Kubernetes Service, runs the scripts that it has
// loaded. That also holds while the owner of its keys is down, and after the owner has returned with an empty cache.
func TestPoolBehindProxy(t *testing.T) {
	ring := startRestartableRing(t)
	proxy := yardstick(t, "haproxy", func(dir string) (*servers.Process, string, error) {
		return servers.RoundRobin(dir, ring[0].Single, ring[1].Single, ring[2].Single)
	})
	ask, total := startNode(t, "testdata/pool.js", []string{"redis@6.4.0", "rate-limit-redis@6.0.1"}, proxy.address), 0
	round := func(requests, reached int) {
		t.Helper()
		total += requests
		want := fmt.Sprintf("%d servers, %d hits, %d runs", reached, total, total)
		if got := ask(fmt.Sprint(requests)); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	owner, others := waitOwnerNamed(t, ring)
	round(20, 3)
	owner.Kill()
	waitOwnerNamed(t, others)
	round(30, 2)
	restart(t, owner, ring)
	round(60, 3) // the pool must grow, and some of its new connections reach the restarted server
}
