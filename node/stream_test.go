package node_test

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// filling is a pair whose second server is empty, and has promised fillBallot.
type filling struct {
	*pair
	beforeList  func()
	beforeApply func(records []node.Record) error

	batches, records, listed int
}

var fillBallot = node.Ballot{Epoch: 6}

func newFilling(t *testing.T, n int) *filling {
	t.Helper()
	f := &filling{pair: newPair(t, 0), beforeList: func() {}, beforeApply: func([]node.Record) error { return nil }}
	for i := range n {
		mustApply(t, f.ours, oldRecord(i))
	}
	rt := node.NewLive()
	t.Cleanup(rt.Close)
	var err error
	f.Process, err = node.New(node.DefaultConfig(), node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.0.1:7400", fillingPeers{f.calls, f}, rt, f.ours, node.Events{})
	_, grantErr := f.calls.peer.Grant(t.Context(), node.Member{}, fillBallot, []ring.Arc{ring.FullArc()})
	if err != nil || grantErr != nil {
		t.Fatal(err, grantErr)
	}
	return f
}

func mustApply(t *testing.T, s node.Store, records ...node.Record) {
	if _, err := s.Apply(records); err != nil {
		t.Error(err)
	}
}

func (f *filling) fill(ctx context.Context) error {
	_, err := f.GiveAll(ctx, ring.Arc{After: ring.ID{0x55}, Through: ring.ID{0x55}}, there, fillBallot)
	return err
}

type fillingPeers struct {
	*replica
	f *filling
}

func (p fillingPeers) Apply(ctx context.Context, to node.Member, by node.Ballot, records []node.Record, replaces []node.Version) ([]node.Version, error) {
	if err := errors.Join(p.f.beforeApply(records), ctx.Err()); err != nil {
		return nil, err
	}
	p.f.batches++
	p.f.records += len(records)
	return p.peer.Apply(ctx, to, by, records, replaces)
}

func (p fillingPeers) List(ctx context.Context, _ ring.Ref, arc ring.Arc, from node.Cursor, limit int) ([]node.Entry, error) {
	p.f.beforeList()
	entries, err := p.peer.List(ctx, arc, from, limit)
	p.f.listed += len(entries)
	return entries, err
}

// An empty server is filled with few, bounded RPCs. After an interruption, the copy continues in the same way, and
// neither sends nor lists what it has already copied.
func TestFillResumes(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		n := testtier.Pick(30_000, 60_000)
		f := newFilling(t, n)
		limit := n / 3
		f.beforeApply = func(records []node.Record) error {
			if len(records) > bulk.MaxRecords {
				t.Errorf("a batch has %d records", len(records))
			}
			if f.records > limit {
				return errDied
			}
			return nil
		}
		if err := f.fill(t.Context()); !errors.Is(err, errDied) {
			t.Fatalf("got %v, want %v", err, errDied)
		}
		limit = math.MaxInt
		if err := f.fill(t.Context()); err != nil || f.records != n || f.batches > 20 || f.listed > n/50 {
			t.Errorf("sent %d of %d records in %d batches, and listed %d: %v", f.records, n, f.batches, f.listed, err)
		}
		f.wantEqual(t)
	})
}

// A copy never overwrites or removes a live write, whether the write arrives before or after the peer's listing. It
// does replace what an earlier owner has left behind.
func TestFillKeepsLiveWrites(t *testing.T) {
	const n = 5000
	f := newFilling(t, n)
	mustApply(t, f.theirs, newRecord(n-1), newRecord(2*n))
	write := func(r node.Record) {
		mustApply(t, f.ours, r)
		mustApply(t, f.theirs, r)
	}
	rounds := uint64(0)
	f.beforeList = func() {
		rounds++
		for i := range 600 { // more than one page, so that some pages are newer than the sender's batch
			r := newRecord(i)
			r.Version.Time += rounds << 24
			write(r)
			write(newRecord(3*n + 600*int(rounds) + i%100))
		}
	}
	f.beforeApply = func(records []node.Record) error {
		r := records[0]
		r.Version.Time += 9 << 16
		write(r)
		return nil
	}
	if err := f.fill(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.wantEqual(t)
}

// Batches stay small enough for their timeout on a slow network.
func TestFillOverSlowNetwork(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		f := newFilling(t, 10_000)
		f.beforeApply = func(records []node.Record) error {
			time.Sleep(time.Duration(len(records)) * time.Millisecond / 2)
			return nil
		}
		if err := f.fill(t.Context()); err != nil {
			t.Fatal(err)
		}
		f.wantEqual(t)
	})
}

// After its first batch, a copy waits for its turn, even if a slow peer keeps the batches small.
func TestSlowFillTakesTurns(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		cfg, began := node.DefaultConfig(), time.Now()
		f := newFilling(t, 3*cfg.BatchRecords)
		for range cfg.RepairArcs {
			go func() {
				_ = f.InTurn(t.Context(), func() error {
					time.Sleep(time.Minute)
					return nil
				})
			}()
		}
		early := 0
		f.beforeApply = func([]node.Record) error {
			if time.Since(began) < time.Minute {
				early++
			}
			time.Sleep(cfg.ReplicaTimeout / 4)
			return nil
		}
		if err := f.GiveAllPaced(t.Context(), ring.FullArc(), there, fillBallot); err != nil || early != 1 {
			t.Errorf("sent %d batches while other copies had all turns, want 1: %v", early, err)
		}
		time.Sleep(time.Minute)
		f.wantEqual(t)
	})
}

// A server that promises a newer ballot during a copy stores no further batch.
func TestFillEndsWithItsBallot(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		f := newFilling(t, 5000)
		stored := int64(-1)
		f.beforeApply = func(records []node.Record) (err error) {
			if len(records) > 2000 && stored < 0 {
				stored = f.theirs.Stats().Records
				_, err = f.calls.peer.Grant(t.Context(), node.Member{}, node.Ballot{Epoch: 7}, []ring.Arc{ring.FullArc()})
			}
			return err
		}
		err := f.fill(t.Context())
		if got := f.theirs.Stats().Records; !errors.As(err, new(*node.SupersededError)) || got != stored {
			t.Errorf("the peer has %d records, want %d: %v", got, stored, err)
		}
	})
}

// A large batch does not take the reserve of a small store, which deletes need.
func TestFillRespectsMemoryLimit(t *testing.T) {
	const limit = 1 << 20
	s, rt := store.NewMemoryIn(store.NewCapacity(limit)), node.NewLive()
	defer rt.Close()
	setupErr := errors.Join(s.SetBirth(1), s.SetDeeds(nil, []node.Promise{{Arc: ring.FullArc(), Promised: fillBallot}}))
	p, err := node.New(node.DefaultConfig(), node.Identity{Process: [16]byte{1}, VNodes: 1}, there.Addr, &replica{}, rt, s, node.Events{})
	if err != nil || setupErr != nil {
		t.Fatal(err, setupErr)
	}
	defer p.Stop()
	records := make([]node.Record, bulk.MaxRecords)
	for i := range records {
		records[i] = oldRecord(i)
	}
	_, err = p.Apply(t.Context(), there, fillBallot, records, make([]node.Version, len(records)))
	if used := s.Stats().MemoryBytes; !errors.Is(err, node.ErrStoreFull) || used > limit*5/4 {
		t.Errorf("the store uses %d of %d bytes: %v", used, limit, err)
	}
}
