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

// Hello is the handshake message in which a server, the sender, describes itself.
//
// Four of the fields (Gathered, Expect, Was and Wanted) are used to bootstrap a ring. Bootstrapping either creates a
// new ring or re-creates an old ring from its records, for example after a restore from a backup.
type Hello struct {
	Addr     string    // the address that the sender advertises to its peers
	Protocol uint32    // wire protocol version
	Cluster  ClusterID // zero until the sender belongs to a cluster
	// Placement is the key placement of the sender's ring. During a bootstrap, it is the placement that the new ring will
	// have.
	Placement ring.Placement
	Process   Identity
	Member    bool       // true if the sender has joined a ring and is serving
	Nodes     []ring.Ref // the sender's virtual nodes
	// Gathered lists the servers that take part in a bootstrap. During the bootstrap, the list contains the sender and all
	// other waiting servers that the sender has discovered. After the bootstrap, the list contains the servers that
	// started the ring, and is sent only to joining servers.
	Gathered []Candidate
	// Expect is the number of servers that the sender needs to bootstrap a ring. It is 0 if the sender is not waiting to
	// bootstrap.
	Expect  int
	Version string // software version
	// AdminAddr is the address of the sender's admin listener. The address may be valid only on the sender's machine: a
	// client on another machine may reach a different server at the same address.
	AdminAddr     string
	GossipAddr    string // the address of the sender's gossip listener; empty if gossip is off
	Replicas      int    // N, the replication factor
	WriteQuorum   int    // W, the write quorum
	ReadQuorum    int    // R, the read quorum
	MaxKeyBytes   int
	MaxValueBytes int
	Contact       Contact   // Deprecated: always zero
	Clock         time.Time // the sender's wall-clock time
	// Forms is true if the sender stores the flags and data types of records. Older releases do not store them.
	Forms bool
	// Was is the sender's previous cluster ID. It is set if the sender is re-creating or has re-created an old ring from
	// that ring's records, for example after a restore from a backup. Otherwise it is zero.
	Was ClusterID
	// Wanted is set only while the sender is waiting to re-create an old ring, for example after a restore from a backup.
	// It lists the addresses of that ring's servers, as far as the sender knows them.
	Wanted []string
}

// OfOldRing reports whether the server belongs to a ring or holds data from an earlier ring.
func (h *Hello) OfOldRing() bool { return !h.Cluster.IsZero() || !h.Was.IsZero() }

// Greeting is the outcome of a handshake with one address.
type Greeting struct {
	Hello
	Asked string // the address that was dialed
	// Ahead estimates how far the peer's clock is ahead of the local clock. It is Hello.Clock minus the local wall-clock
	// time at which the response arrived. Because the response spent time in transit, the estimate can be too low by up to
	// Took.
	Ahead time.Duration
	Took  time.Duration // round-trip time of the handshake
	Err   error         // why the handshake failed
}

// Candidate is a server that waits to bootstrap a ring with other servers.
type Candidate struct {
	Process Identity
	Addr    string
	// Agrees shows whether the candidates agree on which servers will form the ring. It is a hash of the server list that
	// this candidate has accepted, or 0 if the candidate has not accepted a list yet.
	Agrees uint64
	// WasAt is the candidate's address in the old ring, if an old ring is being re-created. It is empty if the address is
	// unchanged or unknown.
	WasAt string
}
