package kv

import (
	"encoding/binary"
	"encoding/hex"

	"github.com/chordkv/chord/ring"
)

// Identity identifies a server. The server ID and the number of virtual nodes never change once the server has entered
// a ring. The data directory stores every field except Zone.
type Identity struct {
	Process     [16]byte  // server ID; see ring.ServerID
	VNodes      int       // number of virtual nodes, at least 1
	Incarnation uint64    // number of times that the server has been started
	Zone        ring.Zone // the zone in which the server currently runs
}

// Origin returns the number that identifies the server in a Version.
func (id Identity) Origin() uint64 { return binary.BigEndian.Uint64(id.Process[:8]) }

// Nodes returns the identifiers of the server's virtual nodes. Each identifier is a hash of the server ID and the
// node's index, so peers can compute the identifiers from the server ID.
func (id Identity) Nodes() []ring.ID {
	ids := make([]ring.ID, id.VNodes)
	for i := range ids {
		ids[i] = id.Node(i)
	}
	return ids
}

// Node returns the identifier of virtual node i, counting from 0.
func (id Identity) Node(i int) ring.ID { return ring.ServerID(id.Process).Node(i) }

// Refs returns a reference to each of the server's virtual nodes. Every reference has the address addr.
func (id Identity) Refs(addr string) []ring.Ref {
	ids := id.Nodes()
	refs := make([]ring.Ref, len(ids))
	for i := range ids {
		refs[i] = ring.Ref{ID: ids[i], Zone: id.Zone, Addr: addr}
	}
	return refs
}

// String returns the server ID in hexadecimal.
func (id Identity) String() string { return hex.EncodeToString(id.Process[:]) }
