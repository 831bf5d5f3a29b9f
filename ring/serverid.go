package ring

import "encoding/binary"

// ServerID identifies a server, and determines the positions of its nodes.
//
// A new server starts with a provisional ID, which consists of ten random bytes (the seed) and six zero bytes. Before
// it enters a ring, the server replaces the zero bytes with the number of the candidate that [Layout] has chosen. An ID
// of 16 random bytes is valid too, and is never replaced.
type ServerID [16]byte

const (
	seedBytes     = 10
	candidateBits = 24 // the bytes between the seed and a candidate's number are zero
)

// Seed returns the provisional ID that has the same seed as id.
func (id ServerID) Seed() ServerID {
	clear(id[seedBytes:])
	return id
}

// Provisional reports whether id has yet to be replaced by a candidate.
func (id ServerID) Provisional() bool { return id == id.Seed() }

// candidate returns candidate n of id's seed, for 0 < n < 2^candidateBits.
func (id ServerID) candidate(n int) ServerID {
	id = id.Seed()
	binary.BigEndian.PutUint32(id[12:], uint32(n))
	return id
}

// seeded reports whether id is provisional or a candidate, rather than entirely random.
func (id ServerID) seeded() bool {
	return binary.BigEndian.Uint64(id[8:])<<16>>(16+candidateBits) == 0
}

// Node returns the identifier of the server's node i, counting from 0.
func (id ServerID) Node(i int) ID {
	var text [len(id) + 4]byte
	copy(text[:], id[:])
	binary.BigEndian.PutUint32(text[len(id):], uint32(i))
	return Hash(text[:])
}

// Server describes a server to a [Layout].
type Server struct {
	ID     ServerID
	VNodes int // number of nodes, at least 1
	Zone   Zone
	Addr   string // copied to the server's Refs and Share
}

// Refs returns the server's nodes.
func (s Server) Refs() []Ref {
	refs := make([]Ref, s.VNodes)
	for i := range refs {
		refs[i] = Ref{ID: s.ID.Node(i), Zone: s.Zone, Addr: s.Addr}
	}
	return refs
}
