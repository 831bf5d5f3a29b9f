package node_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// setLateness is a lateness.Signal that a test controls.
type setLateness struct {
	lateness.Unmeasured
	grace time.Duration
	cpu   atomic.Pointer[node.CPU]

	widespread atomic.Bool
}

func (s *setLateness) Grace(string) time.Duration { return s.grace }
func (s *setLateness) Widespread() bool           { return s.widespread.Load() }
func (s *setLateness) CPU() node.CPU              { return *s.cpu.Load() }

func measured(starved, used float64) *node.CPU {
	return &node.CPU{Measured: true, Starved: starved, Used: used}
}

// withLateness returns a ring of three servers that have enough CPU time.
func (c *cluster) withLateness(grace time.Duration) (procs []*process, signals []*setLateness) {
	for range 3 {
		p, s := c.start(1), &setLateness{grace: grace}
		s.cpu.Store(measured(0, 0.2))
		p.Internal(contract.InModule{}).SetLateness(s)
		procs, signals = append(procs, p), append(signals, s)
	}
	c.assemble(procs)
	c.converge(time.Minute)
	return procs, signals
}

func takeovers(procs []*process) (n int64) {
	for _, p := range procs {
		n += p.taken.Load()
	}
	return n
}

// A server steps aside only if it is much slower than the others, and not because it has more work.
func TestStarvedServerStepsAside(t *testing.T) {
	starved, punctual := measured(0.9, 0.1), measured(0, 0.2)
	for name, test := range map[string]struct {
		cpu   [3]*node.CPU
		aside bool
	}{
		"one is starved":      {[3]*node.CPU{starved, punctual, punctual}, true},
		"two are starved":     {[3]*node.CPU{starved, starved, punctual}, false},
		"all are slow":        {[3]*node.CPU{starved, measured(0.4, 0.2), measured(0.4, 0.2)}, false},
		"slightly slower":     {[3]*node.CPU{measured(0.5, 0.1), punctual, punctual}, false},
		"hot keys":            {[3]*node.CPU{measured(0.75, 0.5), punctual, punctual}, false},
		"peers do not report": {[3]*node.CPU{measured(0.9, 0.01), {}, {}}, false},
	} {
		inCluster(t, 610, node.DefaultConfig(), func(c *cluster) {
			procs, signals := c.withLateness(0)
			keys, before := c.putMany(10), takeovers(procs)
			for i, s := range signals {
				s.cpu.Store(test.cpu[i])
			}
			time.Sleep(5 * time.Second)
			if aside, moved := procs[0].Status().ShortOfCPU, takeovers(procs) > before; aside != test.aside || moved != test.aside {
				c.t.Errorf("%s: stands aside: %v, keys have moved: %v, want %v", name, aside, moved, test.aside)
			}
			c.wantAll(keys)
		})
	}
}

// A server stays aside while it is short of CPU. If the shortage recurs with its keys, it waits much longer.
func TestStarvedServerDoesNotFlap(t *testing.T) {
	inCluster(t, 611, node.DefaultConfig(), func(c *cluster) {
		procs, signals := c.withLateness(0)
		for _, wait := range []time.Duration{30 * time.Second, 2 * time.Minute} {
			signals[0].cpu.Store(measured(0.9, 0.1))
			c.awaitAside(procs[0], true, 2*time.Second)
			signals[0].cpu.Store(measured(0.5, 0.1))
			time.Sleep(time.Minute)
			signals[0].cpu.Store(measured(0, 0.1))
			time.Sleep(wait - 2*c.cfg.RingTimeout) // comparisons are less far apart
			if !c.isAside(procs[0]) {
				c.t.Fatalf("the server has returned before it was punctual for %v", wait)
			}
			c.awaitAside(procs[0], false, 2*c.cfg.RingTimeout+time.Second)
			c.converge(time.Minute)
		}
	})
}

// On a busy machine, a server can step aside by chance. It returns although it never becomes punctual.
func TestServerReturnsAmongStarvedPeers(t *testing.T) {
	inCluster(t, 613, node.DefaultConfig(), func(c *cluster) {
		procs, signals := c.withLateness(0)
		signals[0].cpu.Store(measured(0.9, 0.1))
		c.awaitAside(procs[0], true, 2*time.Second)
		signals[0].cpu.Store(measured(0.6, 0.1))
		for range 4 {
			for _, starved := range []float64{0.6, 0.5, 0.7, 0.6, 0.1, 0.6, 0.4, 0.8} {
				signals[1].cpu.Store(measured(starved, 0.1))
				signals[2].cpu.Store(measured(starved, 0.1))
				time.Sleep(2 * time.Second)
			}
		}
		if c.isAside(procs[0]) {
			c.t.Error("the server still stands aside")
		}
	})
}

// Responses that are late by less than the grace cause no takeover, but a server that hangs is still replaced.
func TestBusyServerIsNotReplaced(t *testing.T) {
	inCluster(t, 612, node.DefaultConfig(), func(c *cluster) {
		procs, _ := c.withLateness(2 * time.Second)
		before := takeovers(procs)
		c.setFar(procs[0].addr, c.cfg.RingTimeout+100*time.Millisecond)
		time.Sleep(time.Minute) // longer than the longest interval of stabilization
		if n := takeovers(procs) - before; n > 0 {
			c.t.Fatalf("got %d takeovers, want 0", n)
		}
		c.kill(procs[0])
		c.setFault(procs[0].addr, errSilent)
		c.ideal(2 * time.Minute)
		c.wantAll(c.putMany(10))
	})
}

// On an overloaded machine, a server that happens to be the slowest for a moment starts no elections.
func TestNoServerStepsAsideWhileManyRunLate(t *testing.T) {
	inCluster(t, 614, node.DefaultConfig(), func(c *cluster) {
		procs, signals := c.withLateness(time.Second)
		signals[0].widespread.Store(true)
		signals[0].cpu.Store(measured(0.9, 0.1))
		time.Sleep(10 * time.Second)
		if c.isAside(procs[0]) {
			c.t.Error("the server has stepped aside")
		}
		signals[0].widespread.Store(false)
		c.awaitAside(procs[0], true, 3*time.Second)
	})
}

// A busy ring replaces an owner whose disk is slow, unless the servers run so late that any disk can seem slow.
func TestSlowDiskStepsAsideInBusyRing(t *testing.T) {
	for grace, aside := range map[time.Duration]bool{lateness.MinWarning: true, lateness.MaxGrace / 4: false} {
		inCluster(t, 615, node.DefaultConfig(), func(c *cluster) {
			disk := &strainedStore{Memory: store.NewMemory()}
			owner := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", disk)
			signal := &setLateness{grace: grace}
			signal.cpu.Store(measured(0, 0.2))
			owner.Internal(contract.InModule{}).SetLateness(signal)
			c.assemble([]*process{owner, c.start(1), c.start(1)})
			c.converge(time.Minute)
			signal.widespread.Store(true)
			slow := errors.New("slow disk")
			disk.strain.Store(&slow)
			time.Sleep(10 * time.Second)
			if got := c.isAside(owner); got != aside {
				c.t.Errorf("with a grace of %v: got aside=%v, want %v", grace, got, aside)
			}
		})
	}
}
