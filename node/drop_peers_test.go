package node_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// silentTime is how long a silent peer keeps its vote.
const silentTime = 3 * giveUpTime

// inSmallRing runs a test on peers that all store all keys.
func inSmallRing(t *testing.T, peers int, cfg node.Config, test func(c *cluster, procs []*process, keys [][]byte)) {
	t.Helper()
	inCluster(t, 7, cfg, func(c *cluster) {
		procs := c.bootstrap(peers, 1)
		keys := c.putMany(20)
		c.converge(time.Minute)
		test(c, procs, keys)
	})
}

// silence turns off the machines of some peers.
func (c *cluster) silence(procs ...*process) {
	for _, p := range procs {
		c.kill(p)
		c.setFault(p.addr, errSilent)
	}
}

// wantSetSize checks that all replica sets that p knows have the given size, and are not changing.
func (c *cluster) wantSetSize(p *process, want int) {
	c.t.Helper()
	promises, _ := p.store.Deeds()
	if i := slices.IndexFunc(promises, func(d node.Promise) bool { return len(d.Group) != want || !d.Over() }); i >= 0 {
		c.t.Fatalf("%s has the replica set %v after %v, want %d replicas", p.addr, promises[i].Group, promises[i].Before, want)
	}
}

// Five peers fall silent one by one. The ring continues without a forced election down to two, and no further.
func TestSilentPeersLoseTheirVotes(t *testing.T) {
	inSmallRing(t, 5, givingUp(5, true), func(c *cluster, procs []*process, keys [][]byte) {
		for left := 4; left >= 2; left-- {
			c.silence(procs[left])
			time.Sleep(silentTime + 2*giveUpTime)
			c.wantSetSize(procs[0], left)
			c.wantAll(keys)
		}
		c.silence(procs[1])
		time.Sleep(2 * silentTime)
		c.wantSetSize(procs[0], 2)
		c.wantUnforced(procs)
	})
}

func TestSilentPeerKeepsItsVote(t *testing.T) {
	for name, tc := range map[string]struct {
		change  func(*node.Config)
		silence time.Duration
	}{
		"during a restart":     {func(*node.Config) {}, silentTime - time.Second},
		"without ForgetDead":   {func(cfg *node.Config) { cfg.ForgetDead = 0 }, 2 * silentTime},
		"for the write quorum": {func(cfg *node.Config) { cfg.WriteQuorum = 3 }, 2 * silentTime},
		"without PeerToPeer":   {func(cfg *node.Config) { cfg.PeerToPeer = false }, 2 * silentTime},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := givingUp(5, true)
			tc.change(&cfg)
			inSmallRing(t, 3, cfg, func(c *cluster, procs []*process, _ [][]byte) {
				c.silence(procs[2])
				time.Sleep(tc.silence)
				c.wantSetSize(procs[0], 3)
			})
		})
	}
}

// One of four peers has only just fallen silent when another hands off its data. The other two serve all keys.
func TestHandoffDropsSilentPeer(t *testing.T) {
	inSmallRing(t, 4, givingUp(5, true), func(c *cluster, procs []*process, keys [][]byte) {
		c.silence(procs[3])
		c.converge(giveUpTime)
		if err := procs[2].Leave(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
		c.silence(procs[2])
		c.converge(giveUpTime)
		c.wantSetSize(procs[0], 2)
		c.wantAll(keys)
		c.wantUnforced(procs)
	})
}

// A handoff keeps a silent peer if fewer than two replicas would remain, or fewer than the write quorum. The set still
// has a quorum once the peer that has left is back.
func TestHandoffKeepsNeededPeer(t *testing.T) {
	for _, tc := range []struct{ peers, writeQuorum int }{{3, 0}, {4, 3}} {
		cfg := givingUp(5, true)
		cfg.WriteQuorum = tc.writeQuorum
		inSmallRing(t, tc.peers, cfg, func(c *cluster, procs []*process, keys [][]byte) {
			c.silence(procs[tc.peers-1])
			time.Sleep(3 * time.Second)
			ctx, cancel := context.WithTimeout(c.t.Context(), giveUpTime)
			defer cancel()
			_ = procs[1].Leave(ctx) // The peer stops even if it cannot complete the handoff.
			c.silence(procs[1])
			time.Sleep(3 * time.Second)
			c.wantSetSize(procs[0], 3)
			if r, err := procs[0].Do(c.t.Context(), node.Op{Kind: node.OpPut, Key: []byte("other")}); err == nil {
				c.t.Errorf("%+v: a write was acknowledged by %d replicas", tc, r.Acks)
			}
			c.setFault(procs[1].addr, nil)
			c.bringBack(procs[1], procs[0])
			time.Sleep(giveUpTime)
			c.wantAll(keys)
			c.wantUnforced(c.all())
		})
	}
}

// Three of five peers are the larger side, and two of four are not.
func TestPeerCountsItself(t *testing.T) {
	inSmallRing(t, 4, givingUp(5, true), func(c *cluster, procs []*process, _ [][]byte) {
		c.setLinks(procs[:2], procs[2:], errLinkDown)
		time.Sleep(6 * giveUpTime)
		c.wantUnforced(procs)
	})
	inSmallRing(t, 5, givingUp(3, true), func(c *cluster, procs []*process, keys [][]byte) {
		replicas, _ := c.replicasAndRest(keys[0])
		c.silence(replicas[:2]...)
		c.converge(3 * giveUpTime)
		c.wantAll(keys)
	})
}

// Three of five peers are dropped, and then meet each other. They have no quorum, but are the larger side. If they force an
// election, the other two set their newer writes aside for the replay. Peers that can work offline wait instead.
func TestDroppedPeersMeet(t *testing.T) {
	for _, then := range []string{"force", "wait", "restart", "recover"} {
		t.Run(then, func(t *testing.T) {
			cfg := givingUp(5, true)
			cfg.WorkOffline = then != "force"
			inSmallRing(t, 5, cfg, func(c *cluster, procs []*process, keys [][]byte) {
				kept, dropped, key := procs[:2], procs[2:], string(keys[0])
				c.setLinks(procs[3:], procs[:3], errLinkDown)
				time.Sleep(silentTime + giveUpTime)
				c.setLinks(procs[2:3], kept, errLinkDown)
				time.Sleep(silentTime + giveUpTime)
				c.wantSetSize(kept[0], 2)
				c.put(kept[0], key, "newer")
				c.setLinks(dropped[:1], dropped[1:], nil)
				if then == "restart" {
					for i, p := range dropped {
						c.kill(p)
						dropped[i] = c.bringBack(p, dropped[(i+1)%len(dropped)])
					}
				}
				time.Sleep(6 * giveUpTime)
				if r, err := dropped[0].Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: keys[0]}); (err == nil) != (then == "force") {
					c.t.Fatalf("a dropped peer returns %q, %v", r.Value, err)
				}
				if then == "recover" {
					c.recoverOn(dropped...)
				}
				c.setLinks(kept, dropped, nil)
				c.converge(2 * time.Minute)
				if then == "wait" || then == "restart" {
					c.wantUnforced(procs)
					c.wantValue(dropped[0], key, "newer")
				} else if !setAsideOn(kept, key, "newer") {
					c.t.Error("the write of the last replica set is not set aside")
				}
			})
		})
	}
}

// Two of five peers are dropped, and return just as two others fall silent. Most peers run, so the keys are available.
func TestSleepersSwap(t *testing.T) {
	inSmallRing(t, 5, givingUp(5, true), func(c *cluster, procs []*process, keys [][]byte) {
		c.setLinks(procs[3:], procs[:3], errLinkDown)
		time.Sleep(4 * silentTime)
		c.setLinks(procs[3:], procs[:3], nil)
		c.silence(procs[1:3]...)
		time.Sleep(2 * silentTime)
		c.wantAll(keys)
	})
}

// One of three peers is dropped, and returns just as the second falls silent. No quorum is left that the two could
// outrank, so they continue without an operator.
func TestDroppedPeerReturnsAsAnotherLeaves(t *testing.T) {
	inSmallRing(t, 3, givingUp(5, true), func(c *cluster, procs []*process, keys [][]byte) {
		c.setLinks(procs[2:], procs[:2], errLinkDown)
		time.Sleep(2 * silentTime)
		c.put(procs[0], "key", "newer")
		c.silence(procs[1])
		c.setLinks(procs[2:], procs[:1], nil)
		time.Sleep(2 * silentTime)
		c.wantAll(keys)
		c.wantValue(procs[2], "key", "newer")
	})
}
