package selfcheck

import (
	"math/rand/v2"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// In tellings: how soon after the start, or after one that came to nothing, there is a drill; how often else; and how
// long the checker has.
const (
	drillSoon  = 10
	drillEvery = 3600
	drillWaits = 60
)

// drill makes up a wrong answer now and then: if no checker finds it, their silence means nothing.
type drill struct {
	next   uint64 // tick at which one begins, or ends
	lot    *lot   // whose checker is to find it; nil between drills
	began  uint64 // tick
	number uint64 // of that checker; 0 until the wrong answer has been noted
	before uint64 // how many it had found
	missed uint32 // the last so many were not found
}

// step begins a drill, or looks what has come of it. The caller holds t.mu.
func (d *drill) step(t *Teller) {
	if d.lot == nil {
		if t.ticks >= max(d.next, drillSoon) && t.newest >= 2 { // otherwise there are no older versions yet
			*d = drill{next: t.ticks + drillWaits, lot: &t.lots[rand.IntN(numbers)], began: t.ticks, missed: d.missed}
		}
		return
	}
	switch c := t.listener(d.lot.addr); {
	case d.number == 0 && d.lot.active && c.answered > d.began && c.number != 0: // only now is c.found up to date
		d.next, d.number, d.before = t.ticks+drillWaits, c.number, c.found
		d.lot.notes = append(d.lot.notes, t.staleRead()...)
	case d.number == 0 && t.ticks < d.next:
	case d.number == 0, c.number != d.number: // the checker has not responded, or has begun anew
		d.lot, d.next = nil, t.ticks+drillSoon
	case c.found > d.before:
		d.lot, d.next, d.missed = nil, t.ticks+drillEvery, 0
	case t.ticks >= d.next:
		d.lot, d.next = nil, t.ticks+drillSoon
		d.missed++
	}
}

// staleRead returns the notes of two writes of a key that never was, and of a read that finds the first after both.
func (t *Teller) staleRead() []*chordv1.AnswerNote {
	key, now := rand.Uint64(), time.Now().UnixMilli()
	note := func(kind node.NoteKind, write uint64) *chordv1.AnswerNote {
		return &chordv1.AnswerNote{
			Key: key, Kind: uint32(kind), Time: t.newest - 2 + write, Origin: t.o.Origin, Value: write, Begin: t.turn.Add(1), End: t.turn.Add(1), AtMs: now, Drill: true,
		}
	}
	return []*chordv1.AnswerNote{note(node.NoteGiven, 1), note(node.NoteSeen, 1), note(node.NoteGiven, 2), note(node.NoteSeen, 2), note(node.NoteSeen, 1)}
}
