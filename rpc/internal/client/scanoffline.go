package client

import (
	"context"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// listAtHome asks the home peer for the next page of a key range. If ok is false, the scan must list the replicas, because
// the peer has a quorum or no copy of the whole range.
func (s *scan) listAtHome(ctx context.Context, piece ring.Arc) (l rangeListing, ok bool, err error) {
	if !s.c.home.enabled.Load() {
		return l, false, nil
	}
	addr := s.c.homeAddr(ctx)
	entries, ok, err := s.c.askOfflineList(ctx, addr, piece, s.after, s.page)
	switch {
	case err != nil || !ok:
		return l, false, err
	case s.c.requiresQuorum(ctx):
		return l, false, errOffline(addr)
	}
	s.c.reportOffline(addr)
	l = rangeListing{piece: piece, through: piece.Through, complete: len(entries) < s.page}
	for _, e := range entries {
		l.keys = append(l.keys, listed{id: s.placement.Of(e.Key), key: e.Key, version: e.Version, deleted: e.Tombstone})
	}
	return l, true, nil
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

// askOfflineList reads a page of the keys that a peer serves without a quorum.
func (c *Client) askOfflineList(ctx context.Context, addr string, arc ring.Arc, after []byte, limit int) (entries []node.Entry, ok bool, err error) {
	err = c.withServer(ctx, addr, func(ctx context.Context, s *server) error {
		request := &chordv1.ListRequest{Arc: wire.ArcToProto(arc), FromKey: after, Limit: uint32(limit), Offline: true}
		m, err := link.Invoke(ctx, addr, chordv1.NewReplicaServiceClient(s.conn).List, request)
		if err != nil || !m.GetOffline() {
			return err
		}
		if entries, err = listedEntries(m, limit); err != nil {
			return wire.Malformed(addr, err)
		}
		ok = true
		return nil
	})
	return entries, ok, err
}
