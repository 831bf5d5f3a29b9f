package node_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// errRejected is the fault of a link on which a firewall refuses connections.
var errRejected = fmt.Errorf("%w: %w: rejected by a firewall", node.ErrUnreachable, node.ErrNotSent)

// stopWithData stops a server, which announces that it has not handed off its data.
func (c *cluster) stopWithData(p *process) {
	c.kill(p)
	for _, other := range c.all() {
		other.HearStopped(c.t.Context(), p.Nodes())
	}
}

// bringBack restarts a server with its disk, and lets it join through another one.
func (c *cluster) bringBack(p, through *process) *process {
	c.t.Helper()
	again := c.restart(p.id, p.addr, p.store)
	if err := again.Join(c.t.Context(), []string{through.addr}); err != nil {
		c.t.Fatal(err)
	}
	return again
}

func (c *cluster) recoverOn(procs ...*process) {
	c.t.Helper()
	for _, p := range procs {
		if err := p.Recover(c.t.Context(), ring.FullArc()); err != nil && !errors.Is(err, node.ErrInvalid) {
			c.t.Fatal(err)
		}
	}
}

// To a laptop whose firewall rejects its connections, all other peers look stopped. It must not outrank them.
func TestRejectedPeerNeverGivesUp(t *testing.T) {
	inCluster(t, 1, givingUp(3, true), func(c *cluster) {
		procs := c.bootstrap(6, 1)
		c.converge(time.Minute)
		c.setLinks(procs[:1], procs[1:], errRejected)
		time.Sleep(4 * giveUpTime)
		// A claim to the majority would vouch for newcomers, and let the laptop forget its neighbors.
		if g, err := procs[0].Grant(c.t.Context(), node.Member{}, node.Ballot{}, nil); err != nil || g.Side != kv.SideMinority {
			c.t.Errorf("the laptop reports side %d (error: %v), want the minority", g.Side, err)
		}
		c.put(procs[1], "key", "new")
		c.setLinks(procs[:1], procs[1:], nil)
		c.converge(time.Minute)
		c.wantUnforced(procs)
		c.wantValue(procs[0], "key", "new")
	})
}

// The last of three peers continues by itself only if both others have announced their exits. Otherwise it takes an
// operator, as long as the first is still a replica. Config.ForgetDead alone needs no announcement.
func TestLonePeerNeedsEveryAnnouncement(t *testing.T) {
	for first, continues := range map[string]bool{"announces": true, "crashes": false, "returns and crashes": false, "is not a peer": true} {
		t.Run("the first "+first, func(t *testing.T) {
			inCluster(t, 2, givingUp(3, first != "is not a peer"), func(c *cluster) {
				procs := c.bootstrap(3, 1)
				keys := c.putMany(10)
				c.converge(time.Minute)
				switch first {
				case "announces":
					c.stopWithData(procs[0])
				case "returns and crashes":
					c.stopWithData(procs[0])
					again := c.bringBack(procs[0], procs[2])
					time.Sleep(2 * giveUpTime)
					c.kill(again)
				default:
					c.kill(procs[0])
				}
				time.Sleep(silentTime - 2*time.Second) // The guard has forgotten the first peer, but the replica sets have not.
				c.stopWithData(procs[1])
				time.Sleep(4 * giveUpTime)
				if !continues {
					c.wantUnforced(procs)
					c.recoverOn(procs[2])
				}
				c.converge(time.Minute)
				c.wantAll(keys)
			})
		})
	}
}

// A peer stops with the only copy of some keys. They wait for it, even on a peer that joins later, but not forever.
func TestKeysWaitForAnUnfinishedHandoff(t *testing.T) {
	for _, end := range []string{"return", "operator", "timeout"} {
		t.Run(end, func(t *testing.T) {
			if end == "timeout" {
				testtier.FullOnly(t)
			}
			cfg := givingUp(1, true)
			cfg.ForgetDead = time.Second
			inCluster(t, 3, cfg, func(c *cluster) {
				procs := c.bootstrap(2, 2)
				keys := c.putMany(30)
				c.converge(time.Minute)
				c.stopWithData(procs[0])
				time.Sleep(20 * cfg.ForgetDead)
				c.join(procs[1], 4)
				time.Sleep(40 * cfg.ForgetDead)
				c.wantUnforced(c.all())
				switch end {
				case "return":
					c.bringBack(procs[0], procs[1])
					c.converge(time.Minute)
					c.wantAll(keys)
				case "operator":
					c.recoverOn(c.all()...)
				case "timeout":
					time.Sleep(290 * cfg.ForgetDead)
					c.wantUnforced(c.all())
				}
				c.converge(time.Minute)
				c.putMany(30)
			})
		})
	}
}

// A peer has handed its keys to another, which crashes. The first one returns, but the ring assigns some of the keys to
// a newcomer, which has only a record from an unfinished fill.
func TestOlderCopyIsPreferred(t *testing.T) {
	inCluster(t, 4, givingUp(1, true), func(c *cluster) {
		c.bootstrap(4, 1)
		keys := c.putMany(100)
		c.converge(time.Minute)
		former, _ := c.replicasAndRest(keys[0])
		keys = slices.DeleteFunc(keys, func(key []byte) bool { return !c.storedOn(former, key) })
		if err := former[0].Leave(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
		c.kill(former[0])
		c.converge(time.Minute)
		last, rest := c.replicasAndRest(keys[0])
		var newer []node.Record
		for _, key := range keys {
			c.put(last[0], string(key), "newer")
			r, _, _ := last[0].store.Get(key)
			newer = append(newer, r)
		}
		c.kill(last[0])
		c.bringBack(former[0], rest[0])
		newcomer := c.join(rest[0], 8)
		if _, err := newcomer.store.Apply(newer); err != nil {
			c.t.Fatal(err)
		}
		c.converge(time.Minute)
		c.wantAll(keys)
		if !slices.ContainsFunc(keys, func(key []byte) bool { return setAsideOn([]*process{newcomer}, string(key), "newer") }) {
			c.t.Error("the newcomer has not set its newer records aside")
		}
	})
}

// After an epoch from a fast clock, both sides of a partition force an election with the next epoch. One of the two
// histories must be set aside.
func TestForcedElectionsWithOneEpoch(t *testing.T) {
	inCluster(t, 5, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(2, 1)
		c.converge(time.Minute)
		c.setLinks(procs[:1], procs[1:], errLinkDown)
		for _, p := range procs {
			if _, err := p.Grant(c.t.Context(), node.Member{}, node.Ballot{Epoch: 1 << 62}, []ring.Arc{ring.FullArc()}); err != nil {
				c.t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		c.recoverOn(procs...)
		for _, p := range procs {
			c.put(p, p.addr, "value")
			if promises, _ := p.store.Deeds(); promises[0].Lineage.Forced != 1<<62+1 {
				c.t.Fatalf("%s has the lineage %v, want the next epoch", p.addr, promises[0].Lineage)
			}
		}
		c.setLinks(procs[:1], procs[1:], nil)
		c.converge(time.Minute)
		served := slices.DeleteFunc(slices.Clone(procs), func(p *process) bool { return setAsideOn(procs, p.addr, "value") })
		if len(served) != 1 {
			c.t.Fatalf("%d of the two histories were set aside", len(procs)-len(served))
		}
		c.wantValue(procs[0], served[0].addr, "value")
	})
}

// A server of the previous release keeps only the epoch of a forced election. Its results still descend from it.
func TestLineageWithoutOwner(t *testing.T) {
	whole := node.Lineage{Forced: 10, By: ring.ID{1}, Since: 1}
	for _, epoch := range []uint64{9, 10, 11} {
		bare := node.Lineage{Forced: epoch, Since: 1}
		if wins, loses := bare.Abandons(whole), whole.Abandons(bare); wins != (epoch > 10) || loses != (epoch < 10) {
			t.Errorf("epoch %d against 10: abandons: %v, is abandoned: %v", epoch, wins, loses)
		}
	}
}

// The host records a forced election before the result is on disk, so that a crash cannot keep only the result.
func TestForcedElectionIsRecordedFirst(t *testing.T) {
	inCluster(t, 6, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(2, 1)
		c.kill(procs[1])
		time.Sleep(time.Minute)
		var stored []bool
		look := func(forced.Election) {
			promises, _ := procs[0].store.Deeds()
			stored = append(stored, slices.ContainsFunc(promises, func(d node.Promise) bool { return d.Lineage.Forced != 0 }))
		}
		procs[0].Internal(contract.InModule{}).SetForcedHooks(forced.Hooks{Electing: look, Elected: look})
		c.recoverOn(procs[0])
		if want := []bool{false, true}; !slices.Equal(stored, want) {
			c.t.Errorf("the result was stored at the two hooks: got %v, want %v", stored, want)
		}
	})
}
