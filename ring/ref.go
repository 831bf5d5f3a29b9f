package ring

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// Ref is a reference to a node. It holds the node's identifier, which is its ring position, and the zone and address of
// the node's server. Only the identifier is permanent: a server that restarts at a new address keeps its node
// identifiers.
type Ref struct {
	ID   ID
	Zone Zone // the server's zone (this field order avoids struct padding)
	Addr string
}

// Zone identifies a failure domain, such as a rack, a data center or a region. Servers without a configured zone are in
// zone 0.
type Zone uint32

// ZoneOf returns the Zone for a name: the first 32 bits of its SHA-256, or 0 for the empty name.
func ZoneOf(name string) Zone {
	if name == "" {
		return 0
	}
	sum := sha256.Sum256([]byte(name))
	return Zone(binary.BigEndian.Uint32(sum[:]))
}

// IsZero reports whether r refers to no node.
func (r Ref) IsZero() bool { return r == Ref{} }

// String returns the shortened identifier and the address.
func (r Ref) String() string { return r.ID.Short() + "@" + r.Addr }

// View is an atomic snapshot of a node's predecessor and successor list. The protocol's correctness proof ([Zave])
// requires the two to be read together.
type View struct {
	Self  Ref
	Pred  Ref   // equals Self only while the node is alone
	Succs []Ref // clockwise, nearest first, without Self; empty while the node is alone
}

// Arc returns the key range that the node owns: (predecessor, self].
func (v View) Arc() Arc { return Arc{After: v.Pred.ID, Through: v.Self.ID} }

// Reach returns the part of the ring that the view covers, from the predecessor to the last node in the successor list.
// The view lists every node in that range.
func (v View) Reach() Arc {
	if len(v.Succs) == 0 {
		return v.Arc()
	}
	return Arc{After: v.Pred.ID, Through: v.Succs[len(v.Succs)-1].ID}
}

// With returns a copy of the view in which the given node has joined the ring. The node is inserted into the successor
// list in clockwise order. The original view is not modified.
func (v View) With(r Ref) View {
	at, known := slices.BinarySearchFunc(v.Succs, r, func(s, r Ref) int { return Distance(v.Self.ID, s.ID).Compare(Distance(v.Self.ID, r.ID)) })
	if !known {
		v.Succs = slices.Insert(slices.Clone(v.Succs), at, r)
	}
	return v
}

// Group returns the replica set for the keys that v.Self owns. The set consists of n distinct servers. Each server is
// represented by the first of its nodes, counting clockwise from v.Self. If the view contains fewer than n servers, the
// set is smaller.
//
// The servers are spread over zones as evenly as the view allows. Going clockwise, Group picks the first server of each
// zone, then the second server of each zone, and so on. With a single zone, it picks the first n servers.
//
// For m < n, Group(m) is a prefix of Group(n).
func (v View) Group(n int) []Ref {
	return v.pick(n, nil)
}

// Candidates returns a replica set of n servers, followed by up to n alternate servers. The replica set is chosen as in
// [View.Group]. The alternates are chosen in the same way from the remaining servers. To leave a server out of the
// result, pass one of its nodes as a further argument.
//
// The alternates help to find data after a membership change. If a single server has joined or left the ring, the
// result includes every server of the previous replica set that is still in the ring.
func (v View) Candidates(n int, exclude ...Ref) []Ref {
	group := v.pick(n, exclude)
	return append(group, v.pick(n, slices.Concat(exclude, group))...)
}

// pick returns a replica set of n servers, chosen as in Group, but leaves out the servers of the nodes in without.
func (v View) pick(n int, without []Ref) []Ref {
	group := make([]Ref, 0, n)
	// Round k allows k servers from each zone. The loop ends when a round adds no server.
	before := -1
	for perZone := 1; len(group) < n && len(group) > before; perZone++ {
		before = len(group)
		for i := -1; i < len(v.Succs) && len(group) < n; i++ {
			r := v.Self
			if i >= 0 {
				r = v.Succs[i]
			}
			if inZone(group, r.Zone) < perZone && !hostedIn(group, r.Addr) && !hostedIn(without, r.Addr) {
				group = append(group, r)
			}
		}
	}
	return group
}

func inZone(refs []Ref, z Zone) (n int) {
	for i := range refs {
		if refs[i].Zone == z {
			n++
		}
	}
	return n
}

func hostedIn(refs []Ref, addr string) bool {
	for i := range refs {
		if refs[i].Addr == addr {
			return true
		}
	}
	return false
}
