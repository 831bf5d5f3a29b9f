package node_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// contended is a network in which copying a batch takes time, and delays the clients' writes meanwhile.
type contended struct {
	*wire
	copying *atomic.Int32
	harm    time.Duration
}

func (w contended) carry(records int) {
	switch {
	case records > 100:
		w.copying.Add(1)
		defer w.copying.Add(-1)
		time.Sleep(time.Duration(records) * 200 * time.Microsecond)
	case w.copying.Load() > 0:
		time.Sleep(w.harm)
	}
}

func (w contended) Apply(ctx context.Context, to node.Member, by node.Ballot, records []node.Record, replaces []node.Version) ([]node.Version, error) {
	w.carry(len(records))
	return w.wire.Apply(ctx, to, by, records, replaces)
}

func (w contended) Fetch(ctx context.Context, to node.Member, by node.Ballot, wants []node.Want) ([]node.Found, error) {
	w.carry(len(wants))
	return w.wire.Fetch(ctx, to, by, wants)
}

// timeBesideClients returns how long a copy takes. Each server has a client unless harm is negative, and a batch delays
// those clients by harm. The copy's function is returned by prepare.
func timeBesideClients(t *testing.T, harm time.Duration, prepare func(c *cluster, procs []*process) func()) (took time.Duration) {
	inCluster(t, 3, rarely(), func(c *cluster) {
		copying := new(atomic.Int32)
		c.peers = func(w *wire) node.Peers { return contended{w, copying, harm} }
		procs := c.bootstrap(3, 1)
		c.converge(time.Minute)
		c.seed(procs[0], 20_000, 10)
		run := prepare(c, procs)
		ctx, cancel := context.WithCancel(c.t.Context())
		var clients sync.WaitGroup
		for client, p := range procs {
			clients.Go(func() {
				for i := 0; harm >= 0 && ctx.Err() == nil; i++ {
					c.put(p, fmt.Sprint("client", client, i%20), "value")
					time.Sleep(10 * time.Millisecond)
				}
			})
		}
		time.Sleep(time.Second)
		began := time.Now()
		run()
		took = time.Since(began)
		cancel()
		clients.Wait()
	})
	return took
}

// wantYields checks that a copy slows down only for clients that it delays, and keeps about a third of its speed.
func wantYields(t *testing.T, prepare func(c *cluster, procs []*process) func()) {
	t.Helper()
	idle := timeBesideClients(t, -1, prepare)
	unharmed := timeBesideClients(t, 0, prepare)
	harmed := timeBesideClients(t, 5*delay, prepare)
	if unharmed > idle*5/4 || harmed < idle*3/2 || harmed > idle*7/2 {
		t.Errorf("the copy takes %v alone, %v beside clients, and %v if it delays them", idle, unharmed, harmed)
	}
}

func TestRepairYields(t *testing.T) {
	wantYields(t, func(c *cluster, procs []*process) func() {
		return func() {
			if err := procs[0].Repair(c.t.Context(), ring.FullArc(), nil); err != nil {
				c.t.Error(err)
			}
		}
	})
}

// A joining server has no clients yet, but its copy slows down for the clients of the other servers.
func TestJoinYields(t *testing.T) {
	wantYields(t, func(c *cluster, procs []*process) func() {
		for _, p := range procs {
			if err := p.Repair(c.t.Context(), ring.FullArc(), nil); err != nil {
				c.t.Fatal(err)
			}
		}
		return func() {
			for p := c.join(procs[0], 1); p.taken.Load() == 0; {
				time.Sleep(time.Millisecond)
			}
		}
	})
}
