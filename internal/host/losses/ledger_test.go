package losses

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

type fakeServer struct {
	peer  *Ledger
	full  atomic.Bool
	saved atomic.Pointer[chordv1.LossRecord]
	calls atomic.Int64
}

func (s *fakeServer) Peers() []string { return []string{"peer"} }

func (s *fakeServer) Save(r *chordv1.LossRecord) error {
	if s.full.Load() {
		return syscall.ENOSPC
	}
	s.saved.Store(r)
	return nil
}

func (s *fakeServer) Share(ctx context.Context, _ string, r *chordv1.LossRecord) (*chordv1.LossRecord, error) {
	s.calls.Add(1)
	return s.peer.ShareLosses(ctx, r)
}

// An entry spreads in spite of a full disk, only its own acknowledgement removes it, and then the traffic ends.
func TestLedger(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		s := &fakeServer{peer: New(new(fakeServer), nil)}
		s.full.Store(true)
		l := New(s, nil)
		l.Add(new(chordv1.ForcedElection))
		l.Add(new(chordv1.ForcedElection))
		go l.Run(t.Context(), func(error) {})
		synctest.Wait()
		if got := len(s.peer.Open()); got != 2 {
			t.Fatalf("the peer has %d entries, want 2", got)
		}
		s.full.Store(false)
		for i, e := range l.Open() {
			if _, err := s.peer.AcknowledgeLosses(t.Context(), &chordv1.AcknowledgeLossesRequest{Ids: []uint64{e.GetId()}}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * shareEvery)
			if got := len(s.saved.Load().GetOpen()); got != 1-i {
				t.Fatalf("%d entries are saved, want %d", got, 1-i)
			}
		}
		s.calls.Store(0)
		time.Sleep(time.Hour)
		if got := s.calls.Load(); got != 0 {
			t.Errorf("got %d calls without an open entry", got)
		}
	})
}

func TestLedgerKeepsNewest(t *testing.T) {
	l := New(new(fakeServer), nil)
	for i := range int64(maxOpen + 10) {
		l.Add(&chordv1.ForcedElection{AtMs: i})
	}
	if open := l.Open(); len(open) != maxOpen || open[0].GetAtMs() != 10 {
		t.Errorf("got %d entries from %d on, want %d from 10 on", len(open), open[0].GetAtMs(), maxOpen)
	}
}
