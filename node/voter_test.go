package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// promiseHook is a network that calls a function after another server has promised a ballot.
type promiseHook struct {
	*wire
	promised func(candidate, voter string) error
}

func (w promiseHook) Grant(ctx context.Context, to node.Member, ballot node.Ballot, arcs []ring.Arc) (node.Granted, error) {
	granted, err := w.wire.Grant(ctx, to, ballot, arcs)
	if err == nil && !ballot.IsZero() {
		err = w.promised(w.from, to.Addr)
	}
	return granted, err
}

// The candidate has missed a write. The former owner votes for it, and restarts without that write before the candidate
// has copied it. The write survives on the third replica, which has not voted.
func TestVoterLosesItsDiskDuringAnElection(t *testing.T) {
	for name, voter := range map[string]struct{ rolledBack, votesAgain bool }{
		"empty disk": {}, "old snapshot": {rolledBack: true}, "old snapshot and a newer promise": {rolledBack: true, votesAgain: true},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := node.DefaultConfig()
			cfg.SettleDelay = time.Minute // Repair must not deliver the write first.
			inCluster(t, 741, cfg, func(c *cluster) { loseVotersDisk(c, voter.rolledBack, voter.votesAgain) })
		})
	}
}

func loseVotersDisk(c *cluster, rolledBack, votesAgain bool) {
	var owner, candidate, third *process
	var armed atomic.Bool
	var votes atomic.Int32
	voted, restarted := make(chan struct{}), make(chan struct{})
	c.peers = func(w *wire) node.Peers {
		return promiseHook{w, func(from, to string) error {
			if !armed.Load() || from != candidate.addr || to != owner.addr {
				return nil
			}
			if earlier := votes.Add(1) - 1; earlier > 0 {
				return errLost // A later election could not know of so short a rollback.
			}
			close(voted)
			<-restarted
			return nil
		}}
	}
	servers := c.bootstrap(3, 1)
	slices.SortFunc(servers, func(a, b *process) int { return a.Nodes()[0].ID.Compare(b.Nodes()[0].ID) })
	owner, candidate, third = servers[0], servers[1], servers[2]
	arc, key := ring.Arc{After: third.Nodes()[0].ID, Through: owner.Nodes()[0].ID}, "key"
	for i := 0; !arc.Contains(ring.Hash([]byte(key))); i++ {
		key = fmt.Sprint("key", i)
	}
	time.Sleep(time.Second)
	disk, birth := store.NewMemory(), owner.store.Birth()
	promises, err := owner.store.Deeds()
	if !rolledBack {
		birth, promises = birth+1, nil
	}
	if err := errors.Join(err, disk.SetBirth(birth), disk.SetDeeds(nil, promises)); err != nil {
		c.t.Fatal(err)
	}
	c.setFault(owner.addr+">"+candidate.addr, errLost)
	c.put(owner, key, "acknowledged")
	armed.Store(true)
	ctx, cancel := context.WithCancel(c.t.Context())
	go func() { _ = owner.StepAside(ctx) }() // The kill interrupts it.
	<-voted
	cancel()
	c.kill(owner)
	again := c.restart(owner.id, owner.addr, disk)
	if votesAgain {
		own, err := candidate.Grant(c.t.Context(), node.Member{}, node.Ballot{}, []ring.Arc{arc})
		if err != nil {
			c.t.Fatal(err)
		}
		rival := node.Ballot{Epoch: own.Holdings[0].Deed.Promised.Epoch + 1}
		if _, err := again.Grant(c.t.Context(), node.Member{}, rival, []ring.Arc{arc}); err != nil {
			c.t.Fatal(err)
		}
	}
	close(restarted)
	time.Sleep(10 * time.Second)
	c.wantValue(third, key, "acknowledged")
}
