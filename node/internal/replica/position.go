package replica

import (
	"fmt"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A key is hashed once, when it enters the server. From then on, operations, records, entries and cursors carry its
// ring position in their Place field. Records and entries travel between servers without their positions, so this file
// computes them again. In tests, a store panics if it gets a key without its position.
//
// A server that has not joined a ring does not know yet how that ring hashes keys, so it accepts no records. Any
// records that it receives were meant for a previous server at the same address.

// placeEach sets the ring positions of n received items. The function argument returns an item's key and a pointer to
// its position. If the sender runs in the same program, the items are shared and already have positions, so placeEach
// must not write to them. It returns ErrNotReady if the server does not know yet how keys are hashed.
func (r *Replica) placeEach(n int, at func(i int) ([]byte, *ring.ID)) error {
	rule, err := r.Placing()
	for i := range n {
		if key, place := at(i); err == nil && key != nil && place.IsZero() {
			*place = r.Placer.Of(rule, key)
		}
	}
	return err
}

func (r *Replica) placeRecords(all []kv.Record) error {
	return r.placeEach(len(all), func(i int) ([]byte, *ring.ID) { return all[i].Key, &all[i].Place })
}

func (r *Replica) placeFound(all []kv.Found) error {
	return r.placeEach(len(all), func(i int) ([]byte, *ring.ID) { return all[i].Record.Key, &all[i].Record.Place })
}

func (r *Replica) placeEntries(all []kv.Entry) error {
	return r.placeEach(len(all), func(i int) ([]byte, *ring.ID) { return all[i].Key, &all[i].Place })
}

// checkPlaces panics if the ring position of a record does not match its key.
func (r *Replica) checkPlaces(records []kv.Record) {
	for i := range records {
		if rec, want := &records[i], r.Placement().Of(records[i].Key); rec.Place != want {
			panic(fmt.Sprintf("key %q has ring position %v, but should have %v", rec.Key, rec.Place, want))
		}
	}
}
