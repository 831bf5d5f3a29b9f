package kv

import (
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/ring/peertable"
	"github.com/chordkv/chord/ring/vivaldi"
)

// Lookup is the result of a lookup.
type Lookup struct {
	ID    ring.ID
	Owner ring.View // the owner's view, which gives its key range and, through Owner.Group, its replica set
	Hops  []Hop     // every RPC of the lookup, in order
}

// Hop is one RPC of a lookup.
type Hop struct {
	Node    ring.Ref
	Covered bool // the node is the owner, or its successor list covers the identifier
	// RTT is the round-trip time if this server made the RPC. If another node made it on this server's behalf, RTT is 0
	// for a successful RPC and the time spent waiting for a failed one.
	RTT time.Duration
	Err error // why the node did not respond
}

// Style selects iterative or recursive lookup.
type Style uint8

var styleNames = [...]string{Iterative: "iterative", Recursive: "recursive"}

func (s Style) String() string { return styleNames[s] }

// ParseStyle parses the output of Style.String. The error wraps ErrInvalid.
func ParseStyle(s string) (Style, error) {
	i := slices.Index(styleNames[:], s)
	if i < 0 {
		return 0, fmt.Errorf("%w: lookup style %q, want iterative or recursive", ErrInvalid, s)
	}
	return Style(i), nil
}

// Query is a recursive lookup in flight (find_successor in [ToN] Fig. 5). Each node forwards the query until it reaches
// the owner, which responds directly to the originating server. A path of k nodes therefore takes k+1 one-way delays,
// where an iterative lookup takes k round trips.
//
// Deviation: in [ToN] the response retraces the query's path, so a node that fails on that path can lose the response
// as well as the query.
type Query struct {
	Number uint64 // chosen at random by the originator, so that only servers on the path can respond
	ID     ring.ID
	Asker  string // address of the originating server
	Last   bool   // the sender believes that the recipient is the owner
	Hops   []Hop  // the RPCs so far; only failed ones have an RTT
}

// Arrival is the response to a Query.
type Arrival struct {
	Number uint64
	Owner  ring.View // the owner's view; zero if the query reached a node that had no route
	Hops   []Hop     // the query's hops, including the RPC to the owner
}

// ErrPassedOver is the error of a hop that a recursive lookup skipped. Only the preceding node knows the exact cause.
var ErrPassedOver = fmt.Errorf("%w: it did not respond to the previous hop", ErrUnreachable)

// Avoid returns the nodes that failed to accept the query.
func (q *Query) Avoid() (ids []ring.ID) {
	for i := range q.Hops {
		if q.Hops[i].Err != nil {
			ids = append(ids, q.Hops[i].Node.ID)
		}
	}
	return ids
}

// Back returns the number of hops at the end of the query's path that were sent to a presumed owner or that failed. The
// first presumed owner comes from a successor list. A node that turns out not to be the owner passes the query back to
// its predecessor, which adds another such hop.
func (q *Query) Back() (n int) {
	for i := len(q.Hops) - 1; i >= 0 && (q.Hops[i].Covered || q.Hops[i].Err != nil); i-- {
		n++
	}
	return n
}

// Coordinate is a server's network coordinate, from which peers estimate the round-trip time to it.
type Coordinate = vivaldi.Coordinate

// Sighting packs a 24-bit hash of a server's address together with its Coordinate. Servers gossip sightings, so each
// can estimate the latency to most peers before it has called them. Sightings affect only which peer is asked first,
// never the result.
type Sighting uint64

// NewSighting returns the sighting of the server at addr.
func NewSighting(addr string, at Coordinate) Sighting {
	return Sighting(peertable.Hash(addr)<<peertable.Bits | uint64(at))
}

// Hash returns the 24-bit hash of the address.
func (s Sighting) Hash() uint64 { return uint64(s) >> peertable.Bits }

// At returns the server's coordinate.
func (s Sighting) At() Coordinate { return Coordinate(s & (1<<peertable.Bits - 1)) }

// The lookup styles.
const (
	Iterative Style = iota // the originating server calls each node in turn
	Recursive              // each node forwards the query, and the owner responds to the originating server
)
