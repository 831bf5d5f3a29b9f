package server

import (
	"context"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// maxSparsePages is how many pages of wire.MaxPage records one sparse listing reads at most.
const maxSparsePages = 16

func listResponse(l *node.Listing) *chordv1.ListResponse {
	tombstones := make([]bool, len(l.Entries))
	for i := range l.Entries {
		tombstones[i] = l.Entries[i].Tombstone
	}
	return &chordv1.ListResponse{
		Entries: wire.EntriesToProto(l.Entries), Tombstones: tombstones, Deed: wire.PromiseToProto(&l.Deed), Owned: l.Owned,
	}
}

// listSparse lists up to limit keys without their tombstones; see ListRequest.sparse.
func listSparse(ctx context.Context, p Processor, arc ring.Arc, from node.Cursor, limit int) (*chordv1.ListResponse, error) {
	var all node.Listing
	var omitted uint64
	more := true
	for page := 1; more && page <= maxSparsePages && len(all.Entries) < limit; page++ {
		l, err := p.ListKept(ctx, arc, from, wire.MaxPage)
		if err != nil {
			return nil, err
		}
		if page == 1 {
			all.Deed, all.Owned = l.Deed, l.Owned
		} else if l.Deed.Filled != all.Deed.Filled || l.Deed.Arc != all.Deed.Arc {
			return nil, node.ErrNotReady // an election has intervened, so the client must list these keys again
		}
		more = len(l.Entries) == wire.MaxPage
		for i, e := range l.Entries {
			if len(all.Entries) == limit {
				break
			}
			// If the page limit ends the listing, its last entry must be returned as the client's cursor.
			last := page == maxSparsePages && i == wire.MaxPage-1
			if e.Tombstone && !last {
				omitted += e.Hash
			} else {
				all.Entries = append(all.Entries, e)
			}
			from = node.Cursor{Key: e.Key}
		}
	}
	m := listResponse(&all)
	m.Omitted, m.More = omitted, more
	return m, nil
}
