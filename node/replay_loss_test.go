package node_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// lossBook collects what the hooks of some peers report.
type lossBook struct {
	mu       sync.Mutex
	losses   []*forced.Loss
	partners map[string]forced.Partners
}

func (b *lossBook) attach(p *process) {
	p.Internal(contract.InModule{}).SetForcedHooks(forced.Hooks{
		Electing: func(e forced.Election) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.losses = append(b.losses, e.Loss)
		},
		Abandoning: func(epoch uint64, disks []forced.Disk) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.partners[p.addr] = b.partners[p.addr].With(epoch, disks...)
		},
	})
}

// awaited returns the disks that some loss still awaits, if the given peers confirm all that they can.
func (b *lossBook) awaited(c *cluster, peers ...*process) (disks []forced.Disk) {
	b.mu.Lock()
	losses := b.losses
	b.mu.Unlock()
	for _, loss := range losses {
		var confirmed []forced.Confirmation
		for _, p := range peers {
			if replaysOf(p).Rejoined(c.t.Context(), loss) {
				b.mu.Lock()
				if partners := b.partners[p.addr].Since(loss.Ballot.Epoch); len(partners) > 0 {
					confirmed = append(confirmed, forced.Confirmation{Disk: replaysOf(p).Disk(), Partners: partners})
				}
				b.mu.Unlock()
			}
		}
		disks = append(disks, loss.Awaited(confirmed)...)
	}
	return slices.Compact(slices.Sorted(slices.Values(disks)))
}

func replaysOf(p *process) forced.Ring { return p.Internal(contract.InModule{}).Replays() }

// A forced election misses two peers, which continue with a newcomer. The election knows nothing of that third disk,
// and must wait for it nevertheless.
func TestLossAwaitsTheWholeAbandonedSide(t *testing.T) {
	cfg := givingUp(3, true)
	cfg.ForgetDead = 0
	inCluster(t, 8, cfg, func(c *cluster) {
		book := &lossBook{partners: map[string]forced.Partners{}}
		procs := []*process{c.start(1), c.start(1), c.start(1)}
		for _, p := range procs {
			book.attach(p)
		}
		c.assemble(procs)
		c.converge(time.Minute)
		newcomer := c.start(1)
		book.attach(newcomer)
		other := []*process{procs[1], procs[2], newcomer}
		c.setLinks(procs[:1], other, errLinkDown)
		time.Sleep(giveUpTime)
		if err := newcomer.Join(c.t.Context(), []string{procs[1].addr}); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(time.Minute)
		c.recoverOn(procs[0])
		if got := book.awaited(c, c.all()...); len(got) != 2 {
			c.t.Fatalf("during the partition, the loss awaits %v, want both missed disks", got)
		}
		c.setLinks(procs[:1], other, nil)
		c.converge(time.Minute)
		c.eventually(time.Minute, func() error {
			if disks := book.awaited(c, c.all()...); len(disks) > 0 {
				return fmt.Errorf("the loss awaits %v", disks)
			}
			return nil
		})
		if got, want := book.awaited(c, procs...), replaysOf(newcomer).Disk(); !slices.Equal(got, []forced.Disk{want}) {
			c.t.Errorf("without the newcomer, the loss awaits %v, want %v", got, want)
		}
	})
}

// Conflicts are part of a whole replay. A collection that no disk has intact is not, even after it has been discarded.
func TestOnlyAWholeReplayIsConfirmed(t *testing.T) {
	inFork(t, true, func(f *fork) {
		confirms := func() bool { return f.replayer.Confirms(f.t.Context(), new(forced.Loss)) }
		f.set(f.away, "key", "away")
		f.set(f.ring, "key", "ring")
		f.setAside(f.away.store)
		if confirms() {
			f.t.Error("a replay that has not begun is confirmed")
		}
		f.replayFor(5 * time.Second)
		f.wantKept("key=away")
		if !confirms() {
			f.t.Error("a replay that has left a conflict is not confirmed")
		}
		if _, err := f.replayer.Discard(); err != nil || f.discarded {
			f.t.Errorf("discarding a conflict counts as a loss: %v (error: %v)", f.discarded, err)
		}
		f.setAside(f.tear())
		f.replayFor(time.Minute)
		if confirms() {
			f.t.Error("the replay of a torn collection is confirmed")
		}
		if _, err := f.replayer.Discard(); err != nil || !f.discarded {
			f.t.Errorf("discarding a torn collection counts as a loss: %v (error: %v)", f.discarded, err)
		}
	})
}

// An abandoned owner could still fill a disk that has no result of any election.
func TestEmptyDiskHasNotRejoined(t *testing.T) {
	inCluster(t, 1, givingUp(3, true), func(c *cluster) {
		loss := &forced.Loss{Ballot: node.Ballot{Epoch: 1}, Arcs: []ring.Arc{ring.FullArc()}}
		if replaysOf(c.start(1)).Rejoined(c.t.Context(), loss) {
			c.t.Error("the disk counts as rejoined")
		}
	})
}

// The blocks of a chunked conflict are in the ring, where only a hold protects them once the loss has been cleared.
func TestChunkedConflictNeedsAHold(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.set(f.away, "key", "away")
		f.set(f.ring, "key", "ring")
		manifest, _, _ := f.away.store.GetAt(ring.BySlot.Of([]byte("key")), []byte("key"))
		manifest.Manifest = true
		disk := store.NewMemory()
		if _, err := disk.Apply([]node.Record{manifest}); err != nil {
			f.t.Fatal(err)
		}
		f.setAside(disk)
		f.replayFor(5 * time.Second)
		f.wantKept("key=away")
		for range 2 { // The second search starts at the manifest.
			if confirmed, hold := f.replayer.Confirms(f.t.Context(), new(forced.Loss)), f.replayer.KeepsManifest(); !confirmed || !hold {
				f.t.Errorf("confirmed: %t, needs a hold: %t; want both", confirmed, hold)
			}
		}
		if _, err := f.replayer.Discard(); err != nil || f.replayer.KeepsManifest() {
			f.t.Errorf("the peer needs a hold after the conflict has been discarded (error: %v)", err)
		}
	})
}

// A collection whose pages lie in other key ranges becomes a conflict without a replay, so the ring may lack it.
func TestScatteredCollectionIsALoss(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.fill(f.away, "rpush list #")
		f.replayer = setaside.NewReplayer(f.archive, setaside.Server{
			Ring: replaysOf(f.ring), Runtime: f.ring.clock, Ready: f.ring.Ready, Placement: func() ring.Placement { return ring.BySHA256 },
			Sizes: forkSizes, Report: func(setaside.Report) {}, Discarding: func() { f.discarded = true },
		})
		f.comeBack()
		f.wantKept("list=100")
		if !f.discarded {
			f.t.Error("the collection does not count as a loss")
		}
	})
}
