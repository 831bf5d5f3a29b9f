package chord

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// Position is a point on the ring: a 160-bit number in big-endian order. It prints as hexadecimal digits.
// Package encoding/json writes it as an array of 20 numbers. For text, use its String method and [ring.ParseID].
type Position = ring.ID

// Location is the result of [Client.Lookup]. Servers are identified by their addresses, as in [Server].
type Location struct {
	Position Position // the key's position on the ring
	Owner    string   // the server of the first virtual node at or after Position
	Replicas []string // the servers that should store the key, beginning with Owner
	// Hops has the server of each virtual node that the lookup contacted, in order. It includes the node at which the
	// lookup started, and any that did not respond. "chord lookup" and the simulator count neither as a hop.
	Hops []string
}

// Lookup finds the servers that are responsible for a key, whether or not the key exists. It performs the iterative
// lookup of the Chord paper, and uses no cache. Reads and writes do not need it.
//
// The result can be out of date as soon as a server joins or fails. To give each key to one program at a time, use
// [Client.Service].
func (c *Client) Lookup(ctx context.Context, key string) (Location, error) {
	if key == "" {
		return Location{}, fmt.Errorf("lookup: %w: the key is empty", node.ErrInvalid)
	}
	position, err := c.ring.Place(ctx, []byte(key))
	if err != nil {
		return Location{}, clienterr.Classify(err)
	}
	trace, err := c.ring.Lookup(ctx, position, nil)
	if err != nil {
		return Location{}, clienterr.Classify(err)
	}
	l := Location{Position: position, Owner: trace.Owner.Self.Addr}
	for _, replica := range trace.Group {
		l.Replicas = append(l.Replicas, replica.Addr)
	}
	for _, hop := range trace.Hops {
		l.Hops = append(l.Hops, hop.Node.Addr)
	}
	return l, nil
}

// Server describes a server of the ring.
type Server struct {
	Addr      string     // the advertised HOST:PORT
	Zone      string     // empty if the server has no zone, or if no server of its zone has reported the name
	Share     float64    // the fraction of the ring that the server owns; the shares add up to 1
	Positions []Position // the positions of the server's virtual nodes, in ascending order
	Down      bool       // the server did not respond, but other servers still list it as a neighbor
}

// Servers lists the servers of the ring, sorted by address. It contacts every virtual node, so avoid it on hot paths. A
// failed server disappears from the list once its neighbors have noticed the failure.
func (c *Client) Servers(ctx context.Context) ([]Server, error) {
	vnodes, err := c.ring.Ring(ctx, nil)
	if err != nil {
		return nil, clienterr.Classify(err)
	}
	if !slices.ContainsFunc(vnodes, func(v rpc.Member) bool { return v.Err == nil }) {
		return nil, fmt.Errorf("list the servers: %w: no virtual node responded", ErrUnavailable)
	}
	zones, err := c.zoneNames(ctx, vnodes)
	if err != nil {
		return nil, err
	}
	return serversOf(vnodes, zones), nil
}

// serversOf groups virtual nodes, which are sorted by position, by their servers.
func serversOf(vnodes []rpc.Member, zones map[ring.Zone]string) []Server {
	// A server that has changed its address may be listed under both.
	vnodes = slices.CompactFunc(vnodes, func(a, b rpc.Member) bool { return a.Node.ID == b.Node.ID })
	byAddr := make(map[string]Server)
	previous := vnodes[len(vnodes)-1].Node.ID
	for _, v := range vnodes {
		s, seen := byAddr[v.Node.Addr]
		s.Addr, s.Zone = v.Node.Addr, zones[v.Node.Zone]
		s.Share = min(1, s.Share+ring.Arc{After: previous, Through: v.Node.ID}.Share()) // despite rounding
		s.Positions = append(s.Positions, v.Node.ID)
		s.Down = v.Err != nil && (s.Down || !seen)
		byAddr[s.Addr], previous = s, v.Node.ID
	}
	servers := make([]Server, 0, len(byAddr))
	for _, addr := range slices.Sorted(maps.Keys(byAddr)) {
		servers = append(servers, byAddr[addr])
	}
	return servers
}

// zoneNames asks one server of each zone for the zone's name, because virtual nodes carry only a hash of it. If a
// server fails or is too old to report the name, zoneNames asks the next one.
func (c *Client) zoneNames(ctx context.Context, vnodes []rpc.Member) (map[ring.Zone]string, error) {
	names, asked := map[ring.Zone]string{0: ""}, make(map[string]bool)
	for _, v := range vnodes {
		if _, known := names[v.Node.Zone]; known || v.Err != nil || asked[v.Node.Addr] {
			continue
		}
		asked[v.Node.Addr] = true
		name, err := c.ring.ZoneName(ctx, v.Node.Addr)
		if err != nil && ctx.Err() != nil {
			return nil, clienterr.Classify(fmt.Errorf("list the servers: %w", ctx.Err()))
		}
		names[ring.ZoneOf(name)] = name
	}
	return names, nil
}
