package losses_test

import (
	"testing"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/host/losses"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// savedRecord is a losses.Server without peers.
type savedRecord struct {
	losses.Server
	record *chordv1.LossRecord
}

func (s *savedRecord) Save(r *chordv1.LossRecord) error {
	s.record = r
	return nil
}

// Disk 1 is missed, and has continued with disk 2. The two confirm one after the other, and only through a third server.
func TestReplaysClearALoss(t *testing.T) {
	for name, clears := range map[string]bool{
		"whole": true, "lost records": false, "unfinished": false, "earlier release": false, "upgraded after its return": false,
	} {
		t.Run(name, func(t *testing.T) {
			loss := &forced.Loss{Arcs: []ring.Arc{ring.FullArc()}, Missed: []forced.Disk{1}}
			loss.Ballot.Epoch = 10
			entry := &chordv1.ForcedElection{Replay: losses.ReplayOf(loss)}
			if name == "earlier release" {
				entry.Replay = nil
			}
			winner := losses.New(new(savedRecord), nil)
			winner.Add(entry)
			for disk := forced.Disk(1); disk <= 2; disk++ {
				if len(winner.Open()) != 1 {
					t.Fatalf("the loss is cleared before disk %d has returned", disk)
				}
				saved := new(savedRecord)
				peer := losses.New(saved, nil)
				if disk == 1 || name != "upgraded after its return" {
					peer.AddPartners(10, []forced.Disk{1, 2})
				}
				if disk == 2 && name == "lost records" {
					peer.AddLostRecords(0)
				}
				if err := peer.Flush(); err != nil {
					t.Fatal(err)
				}
				peer = losses.New(saved, saved.record) // a restart
				exchange := func() {
					ours, _ := winner.ShareLosses(t.Context(), nil)
					theirs, _ := peer.ShareLosses(t.Context(), ours)
					_, _ = winner.ShareLosses(t.Context(), theirs) // a ledger never fails
				}
				exchange()
				peer.Confirm(disk, func(*forced.Loss) bool { return disk == 1 || name != "unfinished" })
				exchange()
			}
			if got := len(winner.Open()) == 0; got != clears {
				t.Errorf("the loss is cleared: got %v, want %v", got, clears)
			}
		})
	}
}
