package node_test

import (
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/ring"
)

// Two of three replicas keep their quorum, but their firewall makes them look stopped to the third and to a newcomer.
func TestOfflinePeersSpareAQuorum(t *testing.T) {
	inSmallRing(t, 3, workingOffline(5), func(c *cluster, procs []*process, _ [][]byte) {
		time.Sleep(2 * giveUpTime)
		pair, others := procs[:2], []*process{procs[2], c.start(1)}
		c.setLinks(pair, others, errRejected)
		if err := others[1].Join(c.t.Context(), []string{others[0].addr}); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(6 * giveUpTime)
		c.put(pair[0], "key", "newer")
		c.wantUnforced(c.all())
		c.setLinks(pair, others, nil)
		c.converge(time.Minute)
		c.wantValue(others[1], "key", "newer")
	})
	// Even replicas that have announced their stop may restart where the third cannot reach them.
	inSmallRing(t, 3, workingOffline(5), func(c *cluster, procs []*process, _ [][]byte) {
		time.Sleep(2 * giveUpTime)
		c.stopWithData(procs[0])
		c.stopWithData(procs[1])
		time.Sleep(6 * giveUpTime)
		c.wantUnforced(procs[2:])
	})
}

// Six of ten peers leave in two groups, and are replaced. When they meet, they are the larger side.
func TestReturnedPeersSpareAQuorum(t *testing.T) {
	inSmallRing(t, 10, workingOffline(3), func(c *cluster, procs []*process, keys [][]byte) {
		stayed, left := procs[:4], procs[4:]
		first, second := left[:3], left[3:]
		c.setLinks(first, slices.Concat(stayed, second), errLinkDown)
		time.Sleep(6 * giveUpTime)
		c.setLinks(second, stayed, errLinkDown)
		time.Sleep(3 * giveUpTime)
		c.setLinks(first, second, nil)
		time.Sleep(12 * giveUpTime)
		c.wantUnforced(left)
		c.setLinks(stayed, left, nil)
		c.converge(time.Minute)
		c.wantAll(keys)
	})
}

// The others have just forgotten a peer. It returns, and completes one side of an even partition before their next poll.
func TestReturnBeforeAnEvenPartition(t *testing.T) {
	cfg := workingOffline(3)
	for away := 2 * cfg.HealInterval; away <= 3*cfg.HealInterval; away += cfg.HealInterval / 4 {
		t.Run(away.String(), func(t *testing.T) {
			inSmallRing(t, 6, cfg, func(c *cluster, procs []*process, _ [][]byte) {
				time.Sleep(2 * giveUpTime)
				c.setLinks(procs[5:], procs[:5], errLinkDown)
				time.Sleep(away)
				c.setLinks(procs[5:], procs[:5], nil)
				c.ideal(time.Minute)
				time.Sleep(2 * cfg.RingTimeout)
				c.setLinks(procs[:3], procs[3:], errLinkDown)
				time.Sleep(6 * giveUpTime)
				c.wantUnforced(procs)
			})
		})
	}
}

// The side that has stayed still replaces a lost majority without an operator, and so does half of a small ring.
func TestOfflinePeersStillGiveUp(t *testing.T) {
	inSmallRing(t, 8, workingOffline(3), func(c *cluster, _ []*process, keys [][]byte) {
		time.Sleep(2 * giveUpTime)
		replicas, _ := c.replicasAndRest(keys[0])
		c.silence(replicas[:2]...)
		c.converge(4 * giveUpTime)
		c.wantAll(keys)
	})
	inSmallRing(t, 3, workingOffline(5), func(c *cluster, procs []*process, keys [][]byte) {
		c.setLinks(procs[2:], procs[:2], errLinkDown)
		time.Sleep(2 * silentTime)
		c.silence(procs[1])
		c.setLinks(procs[2:], procs[:1], nil)
		time.Sleep(2 * silentTime)
		c.wantAll(keys)
	})
}

// A dropped peer reaches the others, which cannot reach it. Its sweep finds that they neither use nor want it.
func TestDroppedPeerKeepsItsCopy(t *testing.T) {
	cfg := workingOffline(5)
	cfg.SweepInterval = giveUpTime
	inSmallRing(t, 3, cfg, func(c *cluster, procs []*process, keys [][]byte) {
		s := split{c, c.laptopOn(procs[0], nil), procs}
		for _, p := range procs[1:] {
			c.setFault(p.addr+">"+procs[0].addr, errLinkDown)
		}
		time.Sleep(3 * silentTime)
		c.wantSetSize(procs[1], 2)
		s.disconnect()
		if listed := s.list(); len(listed) != len(keys) {
			c.t.Errorf("the peer lists %d of %d keys", len(listed), len(keys))
		}
	})
}

// Six peers shrink to a set of two, which is then divided. Only the half that meets most of the peers may continue.
func TestOnlyOneHalfContinues(t *testing.T) {
	inSmallRing(t, 6, workingOffline(5), func(c *cluster, procs []*process, keys [][]byte) {
		for i := 5; i >= 1; i-- {
			c.setLinks(procs[i:i+1], procs[:i], errLinkDown)
			time.Sleep(silentTime + 3*giveUpTime)
		}
		c.wantSetSize(procs[0], 2)
		fewer, most := []*process{procs[0], procs[2]}, slices.Concat(procs[1:2], procs[3:])
		c.setLinks(fewer[:1], fewer[1:], nil)
		time.Sleep(12 * giveUpTime)
		c.wantUnforced(procs)
		for i := range most {
			c.setLinks(most[i:i+1], most[i+1:], nil)
		}
		time.Sleep(12 * giveUpTime)
		c.put(most[0], "key", "newer")
		c.setLinks(fewer, most, nil)
		c.converge(time.Minute)
		c.wantValue(fewer[0], "key", "newer")
		c.wantAll(keys)
	})
}

// A write that a forced election has missed must remain a candidate for a conflict.
func TestMissedWritesAreNotInherited(t *testing.T) {
	force := func(c *cluster, p *process) {
		time.Sleep(giveUpTime)
		if err := p.Recover(c.t.Context(), ring.FullArc()); err != nil {
			c.t.Fatal(err)
		}
	}
	wantMissed := func(c *cluster, writers, others []*process) {
		c.setLinks(writers, others, nil)
		c.converge(time.Minute)
		inherited := slices.ContainsFunc(writers, func(p *process) bool { return p.inherited.Load() })
		if aside := setAsideOn(writers, "key", "missed"); !aside || inherited {
			c.t.Errorf("the write is set aside: %t, and counts as inherited: %t", aside, inherited)
		}
	}
	// An operator gives up on two replicas of three, which have kept their quorum.
	inSmallRing(t, 3, workingOffline(5), func(c *cluster, procs []*process, _ [][]byte) {
		c.setLinks(procs[:2], procs[2:], errLinkDown)
		time.Sleep(giveUpTime)
		c.put(procs[0], "key", "missed")
		force(c, procs[2])
		wantMissed(c, procs[:2], procs[2:])
	})
	// Both halves of a set of two continue: one at an operator's command, and then the other by itself.
	inSmallRing(t, 3, workingOffline(5), func(c *cluster, procs []*process, _ [][]byte) {
		c.setLinks(procs[2:], procs[:2], errLinkDown)
		time.Sleep(2 * silentTime)
		c.setLinks(procs[:1], procs[1:2], errLinkDown)
		force(c, procs[0])
		c.put(procs[0], "key", "missed")
		c.setLinks(procs[2:], procs[1:2], nil)
		time.Sleep(2 * silentTime)
		wantMissed(c, procs[:1], procs[1:])
	})
}
