package kv

import (
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/ring/peertable"
	"github.com/chordkv/chord/ring/vivaldi"
)

// Lookup is the result of finding the virtual node that owns a ring position.
type Lookup struct {
	ID ring.ID
	// Owner is the owning node's view of its neighbors. The view determines the node's key range, and Owner.Group returns
	// the range's replica set.
	Owner ring.View
	Hops  []Hop // every RPC of the lookup, in order
}

// Hop is one RPC of a lookup.
type Hop struct {
	Node ring.Ref
	// Covered is true if the node owns the position being looked up, or if the position lies within the node's successor
	// list.
	Covered bool
	// RTT is the round-trip time of the RPC. In a recursive lookup, other nodes make RPCs on this server's behalf. If such
	// an RPC succeeds, its RTT is 0. If it fails, its RTT is the time that the calling node waited.
	RTT time.Duration
	Err error // why the node did not respond
}

// Style selects iterative or recursive lookup.
type Style uint8

var styleNames = [...]string{Iterative: "iterative", Recursive: "recursive"}

func (s Style) String() string { return styleNames[s] }

// ParseStyle parses the output of Style.String. If the input is invalid, the error wraps ErrInvalid.
func ParseStyle(s string) (Style, error) {
	i := slices.Index(styleNames[:], s)
	if i < 0 {
		return 0, fmt.Errorf(`%w: the lookup style must be "iterative" or "recursive", but is %q`, ErrInvalid, s)
	}
	return Style(i), nil
}

// Query is the request message of a recursive lookup (find_successor in [ToN] Fig. 5). Each node forwards the query
// until the query reaches the owner. The owner responds directly to the server that started the lookup. A path of k
// nodes therefore takes k+1 one-way delays, whereas an iterative lookup takes k round trips.
//
// Deviation: in [ToN], the response travels back along the query's path. A node failure on that path can then lose the
// response as well as the query.
type Query struct {
	// Number is the query's ID, which the response repeats. The originating server chooses the ID at random, so only
	// servers that have seen the query can respond.
	Number uint64
	ID     ring.ID
	Asker  string // address of the originating server
	Last   bool   // true if the sender believes that the recipient is the owner
	Hops   []Hop  // the RPCs so far; RTT is set only for failed RPCs
}

// Arrival is the response to a Query.
type Arrival struct {
	Number uint64
	Owner  ring.View // the owner's view; zero if the query reached a node that had no route
	Hops   []Hop     // the query's hops, including the RPC to the owner
}

// ErrPassedOver is the Hop.Err of a node that a recursive lookup skipped because the node did not respond. Only the
// previous node on the path knows the exact cause.
var ErrPassedOver = fmt.Errorf("%w: the lookup could not be forwarded to this virtual node, so the node was skipped", ErrUnreachable)

// Avoid returns the nodes that failed to accept the query.
func (q *Query) Avoid() (ids []ring.ID) {
	for i := range q.Hops {
		if q.Hops[i].Err != nil {
			ids = append(ids, q.Hops[i].Node.ID)
		}
	}
	return ids
}

// Back measures how far the query has backtracked in search of the owner. A query is first sent to the presumed owner
// according to a successor list. If that node is not the owner, the node passes the query back to its predecessor,
// which becomes the presumed owner.
//
// Back counts hops backward from the end of the query's path, as long as each hop either went to a presumed owner or
// failed.
func (q *Query) Back() (n int) {
	for i := len(q.Hops) - 1; i >= 0 && (q.Hops[i].Covered || q.Hops[i].Err != nil); i-- {
		n++
	}
	return n
}

// Coordinate is a server's position in a network coordinate system. Peers use coordinates to estimate round-trip times.
type Coordinate = vivaldi.Coordinate

// Sighting is a server's network coordinate in the form in which it is gossiped: the Coordinate packed together with a
// 24-bit hash of the server's address. Sightings let a server estimate the latency to most peers without having called
// them. The estimates affect only which peer is asked first, never the result of a request.
type Sighting uint64

// NewSighting packs a server's address and network coordinate into a Sighting.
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
