package node_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// lossy is a store that has lost records. It knows the affected key ranges, but not the keys.
type lossy struct {
	*store.Memory
	mu   sync.Mutex
	arcs []ring.Arc
}

func (l *lossy) GetAt(at ring.ID, key []byte) (node.Record, bool, error) {
	r, ok, err := l.Memory.GetAt(at, key)
	if err == nil && !ok {
		for _, arc := range l.Lost() {
			if arc.Contains(at) {
				return r, false, fmt.Errorf("%w: lost", node.ErrCorrupt)
			}
		}
	}
	return r, ok, err
}

func (l *lossy) Lost() []ring.Arc {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.arcs
}

func (l *lossy) Refilled(arc ring.Arc) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.arcs) != 1 || l.arcs[0] != arc {
		return errors.New("never lost")
	}
	l.arcs = nil
	return nil
}

// lose removes every second record, and returns the number of removed records.
func (l *lossy) lose(t *testing.T) int {
	entries, err := l.List(ring.FullArc(), node.Cursor{}, 10_000)
	if err != nil {
		t.Fatal(err)
	}
	var lost []node.Entry
	for i := 0; i < len(entries); i += 2 {
		lost = append(lost, entries[i])
	}
	l.mu.Lock()
	l.arcs = []ring.Arc{ring.FullArc()}
	l.mu.Unlock()
	n, err := l.Drop(lost)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// lossy starts a server with a lossy store.
func (c *cluster) lossy(vnodes int, s *lossy) *process {
	p := c.start(vnodes)
	p.Stop()
	p.rt.Close()
	return c.restart(p.id, p.addr, s)
}

// lossyRing starts a ring of n servers with lossy stores, and writes 300 keys.
func (c *cluster) lossyRing(n, vnodes int) []*process {
	var procs []*process
	for range n {
		procs = append(procs, c.lossy(vnodes, &lossy{Memory: store.NewMemory()}))
	}
	c.assemble(procs)
	c.converge(time.Minute)
	for i := range 300 {
		c.put(procs[i%n], fmt.Sprint("key ", i), "value")
	}
	time.Sleep(time.Minute)
	return procs
}

// A store gets its lost records back at the next sweep, long before the next repair, whichever server owns them. Until
// then, no read reports those keys as missing. A server without other replicas never considers its store complete
// again.
func TestLostRecordsAreRefilled(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.RepairInterval = time.Hour
	inCluster(t, 111, cfg, func(c *cluster) {
		procs := c.lossyRing(5, 2)
		victim := procs[2].store.(*lossy)
		want := victim.Stats().Records
		if n := victim.lose(t); n < 50 {
			t.Fatalf("only %d records were lost", n)
		}
		for i := range 300 {
			c.wantValue(procs[2], fmt.Sprint("key ", i), "value")
		}
		c.eventually(2*cfg.SweepInterval, func() error {
			if got := victim.Stats().Records; got != want || len(victim.Lost()) > 0 {
				return fmt.Errorf("%d records of %d, lost %v", got, want, victim.Lost())
			}
			return nil
		})
	})
	inCluster(t, 112, cfg, func(c *cluster) {
		s := &lossy{Memory: store.NewMemory(), arcs: []ring.Arc{ring.FullArc()}}
		p := c.lossy(1, s)
		if err := p.Create(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		if len(s.Lost()) == 0 {
			t.Error("refilled by nobody")
		}
	})
}

// A server that may have lost any record fetches only the keys that it replicates, and sends no records to other
// servers.
func TestRefillMovesOnlyWhatIsNeeded(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.RepairInterval = time.Hour
	inCluster(t, 113, cfg, func(c *cluster) {
		procs := c.lossyRing(16, 1)
		victim := procs[2].store.(*lossy)
		lost := victim.lose(t)
		c.clearMoved()
		c.eventually(2*cfg.SweepInterval, func() error {
			if lost := victim.Lost(); len(lost) > 0 {
				return fmt.Errorf("lost %v", lost)
			}
			return nil
		})
		for addr, n := range c.moved {
			if addr != procs[2].addr {
				t.Errorf("%s was sent %d records", addr, n)
			}
		}
		if n := c.moved[procs[2].addr]; n < lost || n > 150 {
			t.Errorf("fetched %d records, lost %d", n, lost)
		}
	})
}

// A store gets its lost records back even if an election for their key range comes first, in which the store's vote
// does not count.
func TestRefillAfterAClaim(t *testing.T) {
	inCluster(t, 114, node.DefaultConfig(), func(c *cluster) {
		procs := c.lossyRing(3, 1)
		victim := procs[2].store.(*lossy)
		want := victim.Stats().Records
		victim.lose(t)
		for _, p := range procs[:2] {
			if _, err := p.Grant(c.t.Context(), node.Member{}, later(1), []ring.Arc{ring.FullArc()}); err != nil {
				c.t.Fatal(err)
			}
		}
		c.eventually(time.Minute, func() error {
			if got := victim.Stats().Records; got != want || len(victim.Lost()) > 0 {
				return fmt.Errorf("%d records of %d, lost %v", got, want, victim.Lost())
			}
			return nil
		})
		c.converge(time.Minute)
	})
}

// A store gets its lost records back even if its server was down during an election.
func TestRefillAfterMissedElection(t *testing.T) {
	inCluster(t, 116, node.DefaultConfig(), func(c *cluster) {
		procs := c.lossyRing(3, 2)
		down := procs[2]
		victim := down.store.(*lossy)
		want := victim.Stats().Records
		c.kill(down)
		for _, p := range procs[:2] {
			if _, err := p.Grant(c.t.Context(), node.Member{}, later(1), []ring.Arc{ring.FullArc()}); err != nil {
				c.t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		for i := range 300 {
			c.put(procs[0], fmt.Sprint("key ", i), "newer")
		}
		victim.lose(t)
		c.setFault(down.addr, nil)
		if err := c.restart(down.id, down.addr, victim).Join(c.t.Context(), []string{procs[0].addr}); err != nil {
			c.t.Fatal(err)
		}
		c.eventually(2*time.Minute, func() error {
			if got := victim.Stats().Records; got != want || len(victim.Lost()) > 0 {
				return fmt.Errorf("%d records of %d, lost %v", got, want, victim.Lost())
			}
			return nil
		})
		c.converge(time.Minute)
		c.kill(procs[0])
		time.Sleep(10 * time.Second)
		for i := range 300 {
			c.wantValue(procs[1], fmt.Sprint("key ", i), "newer")
		}
	})
}
