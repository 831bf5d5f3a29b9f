package overlay

import (
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring/peertable"
	"github.com/chordkv/chord/ring/vivaldi"
)

// coordinates caches the network coordinates of other servers. Each entry is a kv.Sighting, which packs a coordinate
// with the hash of the server's address.
type coordinates struct{ peertable.Table }

// setReported stores a coordinate that a server has reported about itself. If the cache is full, it evicts another
// server.
func (t *coordinates) setReported(s kv.Sighting) {
	_, place := t.Place(s.Hash())
	if place == nil {
		place = t.Taken(s.Hash())
	}
	place.Store(uint64(s))
}

// setRelayed stores a coordinate that a third server has relayed, unless the cached coordinate has a smaller error. It
// never evicts another server.
func (t *coordinates) setRelayed(s kv.Sighting) {
	word, place := t.Place(s.Hash())
	if place == nil {
		return
	}
	if word == 0 || s.At().Error() <= kv.Sighting(word).At().Error() {
		place.CompareAndSwap(word, uint64(s)) // if another task has just stored a coordinate, that one is good enough
	}
}

// of returns the coordinate of the server at addr, or zero if it is unknown.
func (t *coordinates) of(addr string) kv.Coordinate {
	if t.Rows() == nil {
		return 0
	}
	return kv.Sighting(t.Find(peertable.Hash(addr))).At()
}

// Coordinate returns this server's network coordinate. Before the first measurement, that is vivaldi.Newcomer.
func (o *Overlay) Coordinate() kv.Coordinate {
	return max(kv.Coordinate(o.Contacts.coordinate.Load()), vivaldi.Newcomer.Coordinate())
}

// maxSightings limits the coordinates that one gossip exchange carries. In a ring of a thousand servers, they make up
// about 2.5% of the exchange.
const maxSightings = 512

// Sightings returns cached coordinates to gossip to a peer. A peer that is joining gets all of them. Any other peer
// gets at most maxSightings, starting at a random row of the cache.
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

// HearSightings stores the coordinates of other servers that a peer has relayed.
func (o *Overlay) HearSightings(sightings []kv.Sighting) {
	for _, s := range sightings {
		if s.Hash() != 0 && !s.At().IsZero() {
			o.coordinates.setRelayed(s)
		}
	}
}

// maxCoordinateError is the largest relative error at which a coordinate is still used. The error is 1 when a server
// starts, and about 0.15 in a stable ring.
const maxCoordinateError = 0.4

// estimateRoundTrip predicts the round-trip time to a server from network coordinates. It returns 0 if either
// coordinate is unknown or too inaccurate.
func (o *Overlay) estimateRoundTrip(addr string) time.Duration {
	own, at := kv.Coordinate(o.Contacts.coordinate.Load()), o.coordinates.of(addr)
	if own.IsZero() || at.IsZero() || own.Error() > maxCoordinateError || at.Error() > maxCoordinateError {
		return 0
	}
	return max(own.RoundTrip(at), vivaldi.Unit)
}
