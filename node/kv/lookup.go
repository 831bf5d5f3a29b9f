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
	// Owner describes the node that owns the position, together with that node's predecessor and successors. These
	// neighbors determine the node's key range. Owner.Group returns the replica set of that range.
	Owner ring.View
	Hops  []Hop // every RPC of the lookup, in order
}

// Hop is one RPC of a lookup.
type Hop struct {
	Node ring.Ref
	// Covered is true if the node that received the RPC knew the owner of the position being looked up. That is the
	// case if the node is the owner itself, or if the owner is in the node's successor list.
	Covered bool
	Via     ring.Via // how the lookup learned of Node
	// RTT is the round-trip time of the RPC. A recursive lookup also includes RPCs in which one node forwarded the
	// query to the next. If a forwarding RPC succeeded, its RTT is 0. If it failed, its RTT is the time that the
	// forwarding node waited.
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

// Query is the request message of a recursive lookup, which is the find_successor procedure in Fig. 5 of the Chord
// paper. Each node forwards the query until the query reaches the owner. The owner responds directly to the server that
// started the lookup. A path of k nodes therefore takes k+1 one-way delays, whereas an iterative lookup takes k round
// trips.
//
// Deviation: in the paper, the response travels back along the query's path. A direct response is safer, because it
// cannot be lost when a node on that path fails.
type Query struct {
	// Number is the query's ID, which the response repeats. The originating server chooses the ID at random, so only
	// servers that have seen the query can respond.
	Number uint64
	ID     ring.ID
	Asker  string // address of the originating server
	Last   bool   // true if the sender believes that the recipient is the owner
	Hops   []Hop  // the RPCs so far; RTT is set only for failed RPCs
}

// Arrival is the response to a recursive lookup; see Query.
type Arrival struct {
	Number uint64
	Owner  ring.View // the owner and its neighbors; zero if the query reached a node that had no route
	Hops   []Hop     // the query's hops, including the RPC to the owner
}

// ErrPassedOver means that a recursive lookup skipped a node because the node did not respond. It appears in Hop.Err in
// place of the exact cause, which only the previous node on the path knows.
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

// Back returns the number of hops that the query has spent backtracking in search of the owner.
//
// Backtracking happens when a successor list is out of date. The query is sent to the node that the list names as the
// owner. If that node is not the owner, it passes the query back to its predecessor, which is the next presumed owner.
//
// Back counts the consecutive hops at the end of the query's path that either went to a presumed owner or failed.
func (q *Query) Back() (n int) {
	for i := len(q.Hops) - 1; i >= 0 && (q.Hops[i].Covered || q.Hops[i].Err != nil); i-- {
		n++
	}
	return n
}

// Coordinate is a server's position in a network coordinate system. Peers use coordinates to estimate round-trip times.
type Coordinate = vivaldi.Coordinate

// Sighting is the compact form in which a server's network coordinate is gossiped. It packs the Coordinate together
// with a 24-bit hash of the server's address. Gossiped coordinates let a server estimate its latency to most peers
// without having called them. The estimates affect only which peer is asked first, never the result of a request.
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
