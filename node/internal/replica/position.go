package replica

import (
	"fmt"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A key is hashed once, where it enters the process: from then on operations, records, entries and cursors carry its
// place. Messages do not name places, so records and entries from another process get theirs here. In tests, a store
// panics if a key comes without its place.
//
// A process that is to join a ring does not know yet how keys get their places there, and takes no records: a process
// that sends some means another one, which was at this address before.

// placeEach gives n records from another process their places: at returns the key and the place of one. If that
// process is in the same program, the records have their places already, and are shared. Errors: ErrNotReady.
func (r *Replica) placeEach(n int, at func(i int) ([]byte, *ring.ID)) error {
	rule, err := r.Placing()
	for i := range n {
		if key, place := at(i); err == nil && key != nil && place.IsZero() {
			*place = rule.Of(key)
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

// checkPlaces panics if a record that is about to be stored has the place of another key.
func (r *Replica) checkPlaces(records []kv.Record) {
	for i := range records {
		if rec, want := &records[i], r.Placement().Of(records[i].Key); rec.Place != want {
			panic(fmt.Sprintf("key %q has ring position %v, but should have %v", rec.Key, rec.Place, want))
		}
	}
}
