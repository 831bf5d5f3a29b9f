package node_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// A forced election stalls for a random time before it stores its result. Meanwhile the other servers return, and their
// owners may refill its voters. Whichever history wins, its owners must be able to repair all replicas.
func TestForcedElectionIsOvertaken(t *testing.T) {
	for seed := range testtier.Pick[uint64](3, 200) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			cfg := node.DefaultConfig()
			cfg.Replicas = 3 + 2*r.IntN(2)
			inCluster(t, seed, cfg, func(c *cluster) {
				procs := c.bootstrap(cfg.Replicas, 1+r.IntN(2))
				keys := c.putMany(30)
				time.Sleep(time.Second)
				minority, majority := procs[:len(procs)/2], procs[len(procs)/2:]
				c.setLinks(minority, majority, errLinkDown)
				time.Sleep(time.Minute)
				c.put(majority[0], "key", "of the majority")
				c.recoverWithStall(minority[0], func() {
					c.setLinks(minority, majority, nil)
					time.Sleep(time.Minute >> r.IntN(8))
				})
				time.Sleep(time.Minute)
				c.converge(time.Minute)
				for _, p := range procs {
					if err := p.Repair(c.t.Context(), ring.FullArc(), nil); err != nil {
						c.t.Error(err)
					}
				}
				c.wantAll(keys)
				if !setAsideOn(procs, "key", "of the majority") {
					c.wantValue(procs[0], "key", "of the majority")
				}
			})
		})
	}
}

// recoverWithStall forces elections on a server. The first one calls stall just before it stores its result.
func (c *cluster) recoverWithStall(p *process, stall func()) {
	c.t.Helper()
	var elections atomic.Int32
	p.Internal(contract.InModule{}).SetForcedHooks(forced.Hooks{Electing: func(forced.Election) {
		if elections.Add(1) == 1 {
			stall()
		}
	}})
	if err := p.Recover(c.t.Context(), ring.FullArc()); elections.Load() == 0 {
		c.t.Fatalf("no election was forced (error: %v)", err)
	}
}

// A server has voted in a forced election, but learns of the result only after the abandoned owner has refilled it. Its
// records have the newer ballot, so the next election would prefer them to the writes of the new history.
func TestRefilledVoterSetsItsRecordsAside(t *testing.T) {
	inCluster(t, 8, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 1)
		c.converge(time.Minute)
		voter := procs[0]
		c.put(voter, "key", "abandoned")
		time.Sleep(time.Second) // The write's quorum need not include the voter.
		c.setLinks(procs[:1], procs[1:], errLinkDown)
		ctx, all := c.t.Context(), ring.FullArc()
		vote, refill := node.Ballot{Epoch: 1 << 62, Owner: ring.ID{1}}, node.Ballot{Epoch: 1<<62 + 1, Owner: ring.ID{2}}
		granted, err := voter.Grant(ctx, node.Member{}, refill, []ring.Arc{all})
		if err != nil {
			c.t.Fatal(err)
		}
		group := granted.Holdings[0].Deed.Group
		refilled := node.Promise{Arc: all, Settled: refill, Filled: refill, Group: group, Lineage: node.Lineage{Since: 1}}
		if err := voter.Settle(ctx, node.Member{}, []node.Promise{refilled}); err != nil {
			c.t.Fatal(err)
		}
		late := node.Promise{Arc: all, Settled: vote, Group: group, Lineage: node.Lineage{Forced: vote.Epoch, By: vote.Owner, Since: 1}}
		if err := voter.Settle(ctx, node.Member{}, []node.Promise{late}); !errors.Is(err, node.ErrSuperseded) {
			c.t.Fatalf("got error %v, want a report of the newer ballot", err)
		}
		promises, _ := voter.store.Deeds()
		for _, own := range promises {
			if own.Lineage.Forced == 0 || !own.Filled.IsZero() {
				c.t.Errorf("key range %v has the lineage %v, and the records of ballot %v", own.Arc, own.Lineage, own.Filled)
			}
		}
		if !setAsideOn(procs[:1], "key", "abandoned") {
			c.t.Error("the voter has not set its records aside")
		}
	})
}

// A forced candidate without records promises a newer ballot to an owner that is about to fill it. Its own result would
// then make that owner abandon its records, in favor of a history that has no replica.
func TestOvertakenResultIsNotStored(t *testing.T) {
	inCluster(t, 9, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(4, 1)
		c.put(procs[0], "key", "value")
		time.Sleep(time.Second)
		_, rest := c.replicasAndRest([]byte("key"))
		ctx, arc := c.t.Context(), arcOfKey("key")
		granted, err := rest[0].Grant(ctx, node.Member{}, node.Ballot{Epoch: 1<<62 + 1}, []ring.Arc{arc})
		if err != nil {
			c.t.Fatal(err)
		}
		own := node.Ballot{Epoch: 1 << 62, Owner: ring.ID{1}}
		late := node.Promise{Arc: arc, Settled: own, Filled: own, Group: []node.Member{granted.Member}}
		late.Lineage = node.Lineage{Forced: own.Epoch, By: own.Owner, Since: 1}
		if err := rest[0].Settle(ctx, node.Member{}, []node.Promise{late}); !errors.Is(err, node.ErrSuperseded) {
			c.t.Fatalf("got error %v, want a report of the newer ballot", err)
		}
		promises, _ := rest[0].store.Deeds()
		if slices.ContainsFunc(promises, func(p node.Promise) bool { return p.Settled == own }) {
			c.t.Error("the server has stored the result")
		}
	})
}

// arcOfKey returns the key range that contains only the position of a key.
func arcOfKey(key string) ring.Arc {
	at := ring.Hash([]byte(key))
	return ring.Arc{After: at.Prev(), Through: at}
}

// A replica's disk has the records of the current owners, but the result of an overtaken forced election.
func TestStoredOvertakenResultIsResolved(t *testing.T) {
	inCluster(t, 10, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 1)
		keys := c.putMany(30)
		for _, p := range procs { // The first ballots leave no room for an older one.
			if _, err := p.Grant(c.t.Context(), node.Member{}, node.Ballot{Epoch: 10}, []ring.Arc{ring.FullArc()}); err != nil {
				c.t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		c.converge(time.Minute)
		c.kill(procs[0])
		promises, _ := procs[0].store.Deeds()
		for i := range promises {
			promises[i].Settled = node.Ballot{Epoch: 10, Owner: ring.ID{1}}
			promises[i].Lineage = node.Lineage{Forced: 10, By: ring.ID{1}, Since: 1}
		}
		if err := procs[0].store.SetDeeds(nil, promises); err != nil {
			c.t.Fatal(err)
		}
		c.bringBack(procs[0], procs[1])
		time.Sleep(2 * c.cfg.RepairInterval)
		c.converge(time.Minute)
		for _, p := range c.all() {
			if err := p.Repair(c.t.Context(), ring.FullArc(), nil); err != nil {
				c.t.Error(err)
			}
		}
		c.wantAll(keys)
	})
}

// isolatedVoter returns a server that has voted in a forced election, and the result that it has yet to receive.
func (c *cluster) isolatedVoter(procs []*process) (*process, node.Promise) {
	c.t.Helper()
	c.converge(time.Minute)
	c.setLinks(procs[:1], procs[1:], errLinkDown)
	vote := node.Ballot{Epoch: 1 << 62, Owner: ring.ID{1}}
	granted, err := procs[0].Grant(c.t.Context(), node.Member{}, vote, []ring.Arc{arcOfKey("key")})
	if err != nil {
		c.t.Fatal(err)
	}
	result := node.Promise{Arc: arcOfKey("key"), Settled: vote, Group: granted.Holdings[0].Deed.Group}
	result.Lineage = node.Lineage{Forced: vote.Epoch, By: vote.Owner, Since: 1}
	return procs[0], result
}

// The abandoned owner has only begun to refill a voter when the result arrives, and the candidate then dies. Another
// voter has stored the result, so its history continues, and must not contain the abandoned write.
func TestPartlyRefilledVoterCarriesNoWrites(t *testing.T) {
	for seed := range uint64(4) { // either voter may become the owner
		inCluster(t, seed, node.DefaultConfig(), func(c *cluster) {
			procs, ctx := c.bootstrap(3, 1), c.t.Context()
			c.put(procs[0], "key", "before the fork")
			time.Sleep(time.Second)
			voter, result := c.isolatedVoter(procs)
			c.kill(procs[2])
			refill := node.Ballot{Epoch: result.Settled.Epoch + 1, Owner: ring.ID{2}}
			old, _, _ := voter.store.Get([]byte("key"))
			abandoned := old
			abandoned.Value, abandoned.Version.Time = []byte("abandoned"), old.Version.Time+1
			_, grantErr := voter.Grant(ctx, node.Member{}, refill, []ring.Arc{result.Arc})
			_, fillErr := voter.Apply(ctx, node.Member{}, refill, []node.Record{abandoned}, []node.Version{old.Version})
			if err := errors.Join(grantErr, fillErr, procs[1].Settle(ctx, node.Member{}, []node.Promise{result})); err != nil {
				c.t.Fatal(err)
			}
			if err := voter.Settle(ctx, node.Member{}, []node.Promise{result}); !errors.Is(err, node.ErrSuperseded) {
				c.t.Fatalf("got error %v, want a report of the newer ballot", err)
			}
			if setAsideOn(procs[:1], "key", "abandoned") {
				c.t.Error("the voter has given up its records for an election that may have failed")
			}
			c.setLinks(procs[:1], procs[1:2], nil)
			time.Sleep(time.Minute)
			c.wantValue(voter, "key", "before the fork")
			if !setAsideOn(procs[:1], "key", "abandoned") {
				c.t.Error("the voter has not set its records aside")
			}
		})
	}
}

// A voter runs an election of the other history, and receives the result between that election's survey and its copy.
func TestVoterCopiesNoAbandonedWrites(t *testing.T) {
	inCluster(t, 11, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 1)
		voter, result := c.isolatedVoter(procs)
		if err := voter.Settle(c.t.Context(), node.Member{}, []node.Promise{result}); err != nil {
			c.t.Fatal(err)
		}
		source, _ := c.holdings(procs[1], result.Arc)
		if err := voter.CopyFrom(c.t.Context(), source, result.Arc, node.Ballot{Epoch: 1 << 61}); !errors.Is(err, node.ErrSuperseded) {
			c.t.Errorf("got error %v, want the copy to end before it contacts its source", err)
		}
	})
}
