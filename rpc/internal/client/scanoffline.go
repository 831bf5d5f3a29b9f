package client

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// listAtHome asks the home peer for the next page of a key range. If ok is false, the scan must list the replicas, because
// the peer has a quorum or no copy of the whole range. The page then has the writes that wait on the peer.
func (s *scan) listAtHome(ctx context.Context, piece ring.Arc) (l rangeListing, ok bool, err error) {
	if !s.c.home.enabled.Load() {
		return l, false, nil
	}
	addr := s.c.homeAddr(ctx)
	entries, ok, err := s.c.askOfflineList(ctx, addr, piece, s.after, s.page)
	switch {
	case err != nil:
		return l, false, err
	case ok && s.c.requiresQuorum(ctx):
		return l, false, errOffline(addr)
	case ok:
		s.c.reportOffline(addr)
	}
	l = rangeListing{piece: piece, through: piece.Through, complete: len(entries) < s.page}
	for _, e := range entries {
		l.keys = append(l.keys, listed{id: s.placement.Of(e.Key), key: e.Key, version: e.Version, deleted: e.Tombstone})
	}
	return l, ok, nil
}

// addWaiting adds the writes that wait on the home to a page of the ring. Both listings start at the cursor, and the
// result ends with the shorter one. The scan reads the added keys, and the home answers with its own record.
func (s *scan) addWaiting(page, waiting rangeListing) rangeListing {
	if len(waiting.keys) == 0 || page.disputed {
		return page
	}
	inPage := func(k listed) bool {
		if page.complete {
			return !s.offset(page.through).Less(s.offset(k.id))
		}
		return len(page.keys) > 0 && s.compare(k, page.keys[len(page.keys)-1]) <= 0
	}
	var all []listed
	for _, k := range waiting.keys {
		if inPage(k) {
			all = append(all, listed{id: k.id, key: k.key})
		}
	}
	all = append(all, page.keys...)
	slices.SortStableFunc(all, s.compare)
	all = slices.CompactFunc(all, func(a, b listed) bool { return s.compare(a, b) == 0 })
	if last := waiting.keys[len(waiting.keys)-1]; !waiting.complete && inPage(last) {
		all = slices.DeleteFunc(all, func(k listed) bool { return s.compare(k, last) > 0 })
		page.complete, page.owner = false, ring.View{}
	}
	page.keys = all
	return page
}

// homeAddr returns the address of the peer that would get the next operation.
func (c *Client) homeAddr(ctx context.Context) string {
	search := attempts{c: c, deadline: time.Now().Add(c.cfg.Timeout)}
	search.chooseHome(ctx)
	return search.home.addr
}

// listsOffline reports whether a scan of a key range would list the home's copy.
func (c *Client) listsOffline(ctx context.Context, arc ring.Arc) bool {
	if !c.home.enabled.Load() {
		return false
	}
	_, ok, _ := c.askOfflineList(ctx, c.homeAddr(ctx), arc, nil, 1) // after an error, the caller asks the ring
	return ok
}

// askOfflineList reads a page of the keys that a peer serves without a quorum. If ok is false, they are only its
// waiting writes.
func (c *Client) askOfflineList(ctx context.Context, addr string, arc ring.Arc, after []byte, limit int) (entries []node.Entry, ok bool, err error) {
	err = c.withServer(ctx, addr, func(ctx context.Context, s *server) error {
		request := &chordv1.ListRequest{Arc: wire.ArcToProto(arc), FromKey: after, Limit: uint32(limit), Offline: true}
		m, err := link.Invoke(ctx, addr, chordv1.NewReplicaServiceClient(s.conn).List, request)
		if err != nil {
			return err
		}
		if entries, err = listedEntries(m, limit); err != nil {
			return wire.Malformed(addr, err)
		}
		ok = m.GetOffline()
		return nil
	})
	return entries, ok, err
}
