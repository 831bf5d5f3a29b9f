package client

import (
	"context"
	"errors"
	"slices"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// A client belongs to the ring that responds first, and names that ring in every call. This file decides when another
// ring has replaced it, as opposed to having taken over some of its addresses.

// maxRivals limits the other rings that a client remembers.
const maxRivals = 16

// noteRivals records the other rings in a survey in which the client's own ring has responded. Such a ring runs beside
// the client's ring, so a later outage must not make it look like a replacement.
func (r *refresher) noteRivals(visits []visit) {
	for _, v := range visits {
		if id := v.hello.Cluster; !v.ours && !id.IsZero() && !slices.Contains(r.rivals, id) {
			r.rivals = append(r.rivals, id)
		}
	}
	r.rivals = r.rivals[max(len(r.rivals)-maxRivals, 0):]
}

// replacement returns the ring that has replaced the ring own, given a survey in which own has not responded.
//
// The new ring must respond at every configured address, and a rival also at every learned one. A silent address may
// still belong to own. It is excused only if its server had departed earlier, or if the new ring is a restored backup of
// own, which may have fewer servers.
func replacement(own node.ClusterID, rivals []node.ClusterID, visits []visit) (id node.ClusterID, ok bool) {
	for _, v := range visits {
		if v.server.configured && !v.hello.Cluster.IsZero() {
			id = v.hello.Cluster
		}
	}
	if id.IsZero() {
		return id, false
	}
	rival := slices.Contains(rivals, id)
	restored := slices.ContainsFunc(visits, func(v visit) bool { return v.hello.Cluster == id && v.hello.Was == own })
	// If the ring has left all configured addresses, they say nothing about what has become of it.
	abandoned := !slices.ContainsFunc(visits, func(v visit) bool { return v.server.configured && !v.server.departed })
	for _, v := range visits {
		counts := v.server.configured || rival || abandoned && !restored
		excused := v.hello.Cluster.IsZero() && (v.server.departed || restored && !rival)
		if counts && !excused && v.hello.Cluster != id {
			return id, false
		}
	}
	return id, true
}

// followReplacement moves the client to the ring that has replaced its own, and reports whether there is one.
func (c *Client) followReplacement(visits []visit) bool {
	own, _ := c.servers.cluster.Cluster()
	id, ok := replacement(own, c.refresher.rivals, visits)
	if !ok || slices.ContainsFunc(visits, func(v visit) bool { return v.inconclusive }) {
		return false
	}
	c.servers.cluster.Set(id)
	c.refresher.rivals = nil
	c.hello.Store(nil)
	c.clock.reading.Store(nil)
	c.table.remove(func(*ownedArc) bool { return true })
	c.forget(func(*server) bool { return true })
	for _, v := range visits {
		if v.hello.Cluster == id {
			v.server.answered()
		} else {
			v.server.conn.Discard() // a stream to the old ring would work again if its server resumed
		}
	}
	return true
}

// awaitReplacement is for a call that has met another ring and found no server of the ring own. It waits for a refresh,
// and reports whether the client has moved to a new ring.
func (c *Client) awaitReplacement(ctx context.Context, own node.ClusterID) bool {
	if c.cfg.Here != nil {
		return false
	}
	select {
	case <-c.refresher.soon():
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
	current, _ := c.servers.cluster.Cluster()
	return current != own
}

// demandsTLS reports whether an encrypted ring has refused a plaintext connection.
func demandsTLS(err error) bool {
	return errors.As(err, new(*wire.RemoteError)) && errors.Is(err, access.ErrLogin) && errors.Is(err, node.ErrUnreachable)
}
