package overlay

import (
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring/peertable"
	"github.com/chordkv/chord/ring/vivaldi"
)

// coordinates has a sighting, and so the coordinate, of each of many processes.
type coordinates struct{ peertable.Table }

// setReported takes in the sighting that a process has told of itself. It may replace that of another process.
func (t *coordinates) setReported(s kv.Sighting) {
	_, place := t.Place(s.Hash())
	if place == nil {
		place = t.Taken(s.Hash())
	}
	place.Store(uint64(s))
}

// setRelayed takes in a sighting that a third process has told, unless the known one is more exact. It replaces no other
// process.
func (t *coordinates) setRelayed(s kv.Sighting) {
	word, place := t.Place(s.Hash())
	if place == nil {
		return
	}
	if word == 0 || s.At().Error() <= kv.Sighting(word).At().Error() {
		place.CompareAndSwap(word, uint64(s)) // if another task was first, its sighting will do
	}
}

// of returns the coordinate of the process at addr, zero if no sighting tells it.
func (t *coordinates) of(addr string) kv.Coordinate {
	if t.Rows() == nil {
		return 0
	}
	return kv.Sighting(t.Find(peertable.Hash(addr))).At()
}

// Coordinate is Process.Coordinate.
func (o *Overlay) Coordinate() kv.Coordinate {
	return max(kv.Coordinate(o.Contacts.coordinate.Load()), vivaldi.Newcomer.Coordinate())
}

// maxSightings bounds the sightings that a member is told at a time. In a cluster of a thousand, they are one byte
// in forty of what gossip tells that member then.
const maxSightings = 512

// Sightings is Process.Sightings.
func (o *Overlay) Sightings(newcomer bool) (sightings []kv.Sighting) {
	table := o.coordinates.Rows()
	if table == nil {
		return nil
	}
	rows := uint64(len(table))
	first := o.Runtime.Uint64()
	for i := range rows {
		row := &table[(first+i)%rows]
		for j := range row {
			if s := kv.Sighting(row[j].Load()); s != 0 {
				sightings = append(sightings, s)
			}
		}
		if !newcomer && len(sightings) >= maxSightings {
			return sightings[:maxSightings]
		}
	}
	return sightings
}

// HearSightings is Process.HearSightings.
func (o *Overlay) HearSightings(sightings []kv.Sighting) {
	for _, s := range sightings {
		if s.Hash() != 0 && !s.At().IsZero() {
			o.coordinates.setRelayed(s)
		}
	}
}

// maxCoordinateError is the largest error with which a coordinate is of use. The coordinate of a process that starts has an
// error of 1, that of a process at rest among others at rest about 0.15.
const maxCoordinateError = 0.4

// estimateRoundTrip estimates, by coordinates, the round trip to a process to which none was measured; 0 if they do not tell.
func (o *Overlay) estimateRoundTrip(addr string) time.Duration {
	own, at := kv.Coordinate(o.Contacts.coordinate.Load()), o.coordinates.of(addr)
	if own.IsZero() || at.IsZero() || own.Error() > maxCoordinateError || at.Error() > maxCoordinateError {
		return 0
	}
	return max(own.RoundTrip(at), vivaldi.Unit)
}
