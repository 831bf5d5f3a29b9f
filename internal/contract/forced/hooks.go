package forced

import (
	"context"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Election describes a forced election of a server.
type Election struct {
	Continued []ring.Arc // the key ranges that continue with the records of a running server
	Reopened  []ring.Arc // the key ranges that start empty
	Missed    []string   // the addresses of the replicas that were given up, as far as they are known

	// Older lists the parts of Continued that have no surviving replica, and use the copy of a former one.
	Older []ring.Arc
	// Salvaged lists the parts of Continued in which every newest replica had lost records to corruption. They continue
	// with the newest readable record of each key.
	Salvaged []ring.Arc
	Damaged  []string // the addresses of the replicas that did not count because of corruption

	// Loss is nil unless a replay of known disks can undo all that the election gives up.
	Loss *Loss
}

// Hooks connects a server to the program that hosts it. Any field may be nil.
type Hooks struct {
	// Electing durably records a forced election before the server stores its result. The election can still fail.
	Electing func(Election)
	// Elected reports a forced election. It must not block.
	Elected func(Election)
	// SetAside durably copies the server's records in a key range to a place where the ring does not use them. The
	// originals stay until a call has succeeded. Calls do not overlap. If inherited is true, the ring has continued with
	// every one of those records that a quorum acknowledged; see kv.Lineage.Inherits.
	SetAside func(ctx context.Context, arc ring.Arc, inherited bool) error
	// Abandoning durably records the last replica set that the server knows of a history, before the server accepts that
	// the forced election with the given epoch has abandoned it. Calls may repeat and overlap.
	Abandoning func(epoch uint64, partners []Disk)
	// FreePages deletes, in the background, the pages of a large collection whose head was replaced while this peer owned
	// it. It must execute all operations with pages; see contract.OwnerTag.LaterPages. It must not block, or keep the slices.
	FreePages func(key, head []byte, pages func([]kv.Op) []kv.Answer)
	// Replacing is called before the replica stores records. A record without a version only deletes its key. Calls may
	// overlap, and must not keep the records.
	Replacing func(records []kv.Record)
	// Shared returns the newest Version.Time among the records outside the replica that other peers may have too. The
	// arguments are the saved bound and the Version.Origin of the server's clock.
	Shared func(bound, origin uint64) uint64
	// Refuses reports whether the machine at addr responds to a new connection by refusing it.
	Refuses func(ctx context.Context, addr string) bool
}

// Share returns the fraction of the ring that disjoint key ranges cover.
func Share(arcs []ring.Arc) (share float64) {
	for _, arc := range arcs {
		share += max(arc.Share(), 0x1p-160) // a damaged range within a hash tag is tiny, but must not count as nothing
	}
	return share
}
