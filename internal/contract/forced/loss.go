package forced

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A forced election can lose only the writes of the history that it abandons. Those are on the replicas that it has
// missed. If the missed replicas have continued by themselves, they may also have handed the writes to other peers, of
// which the election knew nothing. Each disk therefore names its partners when it confirms its replay, and the loss is
// undone when all missed disks and all their partners have confirmed.

// Disk identifies the store of a replica. A peer that returns without its data has another Disk.
type Disk uint64

// LostRecords is a partner that never confirms. It stands for records that a disk could not replay.
const LostRecords Disk = 0

// DiskOf returns the Disk of a replica.
func DiskOf(m kv.Member) Disk {
	return max(1, Disk(binary.BigEndian.Uint64(m.Process[:])^m.Birth))
}

// Loss describes what a forced election may have lost.
type Loss struct {
	Ballot kv.Ballot
	Arcs   []ring.Arc
	Missed []Disk
}

// Confirmation says that a disk has left the history that a forced election abandoned, and has replayed all its records.
type Confirmation struct {
	Disk     Disk
	Partners []Disk
}

// Awaited returns the disks that have yet to confirm. If there are none, the election has lost nothing.
func (l *Loss) Awaited(confirmed []Confirmation) (awaited []Disk) {
	needed := slices.Clone(l.Missed)
	// Bound: a disk is appended only once.
	for i := 0; i < len(needed); i++ {
		found := false
		for _, c := range confirmed {
			if c.Disk != needed[i] || c.Disk == LostRecords {
				continue
			}
			found = true
			for _, partner := range c.Partners {
				if !slices.Contains(needed, partner) {
					needed = append(needed, partner)
				}
			}
		}
		if !found {
			awaited = append(awaited, needed[i])
		}
	}
	return awaited
}

// Partner is a disk that was in the last replica set that this server knew of an abandoned history.
type Partner struct {
	Disk  Disk
	Epoch uint64 // of the latest forced election that has abandoned such a history
}

// Partners is what a server must remember durably for its confirmations, the latest last.
type Partners []Partner

const maxPartners = 256

// With returns the list with further partners. If the list is full, LostRecords replaces the earliest ones, so that
// forgetting them cannot hide a loss.
func (p Partners) With(epoch uint64, disks ...Disk) Partners {
	p = slices.Clone(p)
	for _, disk := range disks {
		if i := slices.IndexFunc(p, func(known Partner) bool { return known.Disk == disk }); i >= 0 {
			p[i].Epoch = max(p[i].Epoch, epoch)
		} else {
			p = append(p, Partner{disk, epoch})
		}
	}
	slices.SortStableFunc(p, func(a, b Partner) int { return cmp.Compare(a.Epoch, b.Epoch) })
	if excess := len(p) - maxPartners; excess > 0 {
		p = p[excess:]
		p[0].Disk = LostRecords
	}
	return p
}

// Since returns the partners that a confirmation of the election with the given epoch must name. A server may learn of
// that election only through a later one.
func (p Partners) Since(epoch uint64) (disks []Disk) {
	for _, partner := range p {
		if partner.Epoch >= epoch {
			disks = append(disks, partner.Disk)
		}
	}
	return disks
}
