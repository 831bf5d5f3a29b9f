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
	next   uint64    // tick at which one begins, or ends
	at     *listener // who is to find it; nil: none is under way
	number uint64    // of that checker
	before uint64    // how many it had found
	missed uint32    // the last so many were not found
}

// step begins a drill, or looks what has come of it. The caller holds t.mu.
func (d *drill) step(t *Teller) {
	switch {
	case d.at == nil && (t.ticks < max(d.next, drillSoon) || t.newest < 2): // or there are no older versions yet
	case d.at == nil:
		l := &t.lots[rand.IntN(numbers)]
		if c := t.listener(l.addr); l.addr != "" && c.number != 0 {
			*d = drill{next: t.ticks + drillWaits, at: c, number: c.number, before: c.found, missed: d.missed}
			l.notes = append(l.notes, t.staleRead()...)
		}
	case d.at.number != d.number: // it has begun anew
		d.at, d.next = nil, t.ticks+drillSoon
	case d.at.found > d.before:
		d.at, d.next, d.missed = nil, t.ticks+drillEvery, 0
	case t.ticks >= d.next:
		d.at, d.next = nil, t.ticks+drillSoon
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
