package host

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

const politeKeys = 50

var politeValue = strings.Repeat("v", 2000)

// politeRing is a ring with data, whose in-memory servers stop independently of each other.
type politeRing struct {
	Ring
	signals []func()
	exits   []func() // each waits until its server has stopped
}

func startPoliteRing(t *testing.T, n int, change func(*Config)) *politeRing {
	cfgs := make([]Config, n)
	for i := range cfgs {
		cfgs[i] = inMemory()
		cfgs[i].MaxMemory = 64 << 20
		change(&cfgs[i])
		cfgs[i].MaxMemory += i // servers with equal limits would share their memory
	}
	servers, err := StartRing(t.Context(), cfgs, Options{})
	if err != nil {
		t.Fatal(err)
	}
	r := &politeRing{Ring: servers}
	for _, p := range servers {
		stop, signal := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if err := p.Run(stop, t.Context()); err != nil {
				t.Errorf("%s: %v", p.Addr(), err)
			}
		})
		t.Cleanup(running.Wait)
		r.signals, r.exits = append(r.signals, signal), append(r.exits, running.Wait)
	}
	c := client(t, servers[0].Addr())
	for i := range politeKeys {
		if _, err := c.Put(t.Context(), fmt.Append(nil, i), []byte(politeValue), node.LevelAll); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

// stop stops the servers from one index up to another together, and counts those that have handed off their data.
func (r *politeRing) stop(from, to int) (handoffs int) {
	for _, signal := range r.signals[from:to] {
		signal()
	}
	for i := from; i < to; i++ {
		r.exits[i]()
		if r.Ring[i].standing.handedOver.Load() {
			handoffs++
		}
	}
	return handoffs
}

func asPeer(c *Config) {
	peer := PeerToPeerConfig()
	c.PeerToPeer, c.LeaveOnStop, c.Replicas, c.Grace, c.ForgetDead = true, true, peer.Replicas, peer.Grace, peer.ForgetDead
}

func TestPoliteStop(t *testing.T) {
	usual := func(*Config) {}
	for _, c := range []struct {
		name     string
		servers  int
		change   func(*Config)
		waves    []int // the numbers of servers that stop together
		handoffs int
	}{
		{"one after the other", 6, usual, []int{1, 1, 1}, 3},
		{"together", 6, usual, []int{3}, 3},
		{"too few remain", 3, usual, []int{1}, 0},
		{"disabled", 4, func(c *Config) { c.StayOnStop = true }, []int{1}, 0},
		{"peers down to the last", 5, asPeer, []int{2, 1, 1}, 4},
	} {
		memnet.Run(t, c.name, func(t *testing.T) {
			if len(c.waves) > 1 {
				testtier.FullOnly(t)
			}
			r := startPoliteRing(t, c.servers, c.change)
			stopped, handoffs := 0, 0
			for _, n := range c.waves {
				handoffs += r.stop(stopped, stopped+n)
				stopped += n
			}
			if handoffs != c.handoffs {
				t.Errorf("%d servers have handed off their data, want %d", handoffs, c.handoffs)
			}
			reader := client(t, r.Ring[stopped].Addr())
			for i := range politeKeys {
				got, err := reader.Get(t.Context(), fmt.Append(nil, i), node.LevelQuorum)
				if err != nil || string(got.Value) != politeValue {
					t.Fatalf("key %d: got %d bytes and %v, want the value", i, len(got.Value), err)
				}
			}
		})
	}
}

func TestReceiversHaveRoomAndAreNotStopping(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		r := startPoliteRing(t, 4, func(*Config) {})
		m := r.Ring[0].member
		for mebibytes, want := range map[int64]int{3 * 62: 3, 3 * 64: 0} {
			if got := m.findReceivers(t.Context(), m.Others(), 3, mebibytes<<20); len(got) != want {
				t.Errorf("%d MiB: got the receivers %v, want %d", mebibytes, got, want)
			}
		}
		r.Ring[1].server.SetDraining(true)
		if m.planHandoff(t.Context(), r.Ring[0].address.CheckNotSoleRelay) == nil {
			t.Error("a drained server does not count as a receiver")
		}
		r.Ring[2].standing.beginStop() // the first step of a shutdown
		if got := m.planHandoff(t.Context(), r.Ring[0].address.CheckNotSoleRelay); got != nil {
			t.Errorf("got the receivers %v, although one of them is stopping", got)
		}
	})
}

// A handoff that cannot finish ends at --stop-timeout, or as soon as the rest of the ring stops too. Neither is an error.
func TestPoliteStopGivesUp(t *testing.T) {
	testtier.FullOnly(t)
	const timeout = 10 * time.Second
	slow := func(c *Config) { c.RepairRate, c.StopTimeout = 10, timeout }
	memnet.Run(t, "timeout", func(t *testing.T) {
		r := startPoliteRing(t, 4, slow)
		began := time.Now()
		handoffs := r.stop(0, 1)
		if took := time.Since(began); handoffs != 0 || took < timeout || took > timeout+2*gossipLeaveTimeout {
			t.Errorf("%d handoffs after %v, want none after %v", handoffs, took, timeout)
		}
	})
	memnet.Run(t, "the ring stops", func(t *testing.T) {
		r := startPoliteRing(t, 7, func(c *Config) { asPeer(c); slow(c) })
		for _, signal := range r.signals {
			signal()
			time.Sleep(10 * time.Millisecond)
		}
		began := time.Now()
		r.stop(0, 7)
		if took := time.Since(began); took > timeout/2 {
			t.Errorf("the ring stopped after %v, want at most %v", took, timeout/2)
		}
	})
}
