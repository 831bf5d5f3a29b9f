package kv

import (
	"encoding/hex"
	"time"

	"github.com/chordkv/chord/ring"
)

// ClusterID identifies a ring. It is chosen when the ring is created, never changes, and is stored by every server that
// joins.
type ClusterID [16]byte

// String returns 32 hexadecimal digits.
func (c ClusterID) String() string { return hex.EncodeToString(c[:]) }

// IsZero reports whether c is unset, which means that the server has not joined a cluster.
func (c ClusterID) IsZero() bool { return c == ClusterID{} }

// Hello is the handshake message in which a server describes itself.
//
// Gathered, Expect, Was and Wanted are used to bootstrap a ring. Servers also bootstrap when they re-create an old ring
// from its records, for example after a restore from a backup.
type Hello struct {
	Addr      string         // the address that the server advertises to its peers
	Protocol  uint32         // wire protocol version
	Cluster   ClusterID      // zero until the server belongs to a cluster
	Placement ring.Placement // key placement of its ring, or of the ring that it waits to bootstrap
	Process   Identity
	Member    bool       // the server has joined a ring and is serving
	Nodes     []ring.Ref // its virtual nodes
	// Gathered lists the servers that bootstrap a ring together. While this server waits to bootstrap, these are the
	// waiting servers that it knows, itself included. Afterward they are the servers that bootstrapped the ring, and the
	// list is sent only to joining servers.
	Gathered      []Candidate
	Expect        int    // number of servers that it waits for to bootstrap; 0 if it is not waiting
	Version       string // software version
	AdminAddr     string // its admin listener; from another machine, this address may reach a different server
	GossipAddr    string // its gossip listener; empty if gossip is off
	Replicas      int    // N, the replication factor
	WriteQuorum   int    // W
	ReadQuorum    int    // R
	MaxKeyBytes   int
	MaxValueBytes int
	Contact       Contact   // Deprecated: always zero
	Clock         time.Time // its wall-clock time
	Forms         bool      // it stores the flags and data types of records; false for older versions, which do not
	Was           ClusterID // ID of the old ring that it waits to re-create, or has re-created; zero if none
	Wanted        []string  // while it waits to re-create a ring, the addresses of that ring's servers, as far as known
}

// OfOldRing reports whether the server belongs to a ring or holds data from one.
func (h *Hello) OfOldRing() bool { return !h.Cluster.IsZero() || !h.Was.IsZero() }

// Greeting is the outcome of a handshake with one address.
//
// Ahead is Hello.Clock minus the local wall clock at the time when the response arrived. Because the response took time
// to arrive, Ahead can be lower than the true clock offset by up to Took.
type Greeting struct {
	Hello
	Asked string        // the address that was dialed
	Ahead time.Duration // estimate of how far the peer's clock is ahead of the local one
	Took  time.Duration // round-trip time of the handshake
	Err   error         // why the handshake failed
}

// Candidate is a server that waits to bootstrap a ring with other servers.
type Candidate struct {
	Process Identity
	Addr    string
	Agrees  uint64 // hash of the candidate list that it considers complete; 0 if it has announced none
	WasAt   string // its address in the old ring that is being re-created; empty if unchanged or unknown
}
