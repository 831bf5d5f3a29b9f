package dash

import (
	"context"
	"fmt"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// trace is the lookup path to a key's owner.
type trace struct {
	Style   string `json:"style"`
	Elapsed int64  `json:"elapsed_ns"`
	Hops    []hop  `json:"hops"`
}

// hop is one RPC of a lookup.
type hop struct {
	Node    ref     `json:"node"`
	RTT     int64   `json:"rtt_ns"`
	Covered bool    `json:"covered"`
	Arc     *arc    `json:"arc"`
	Left    float64 `json:"left"` // part of the ring between the node and the key
	Kind    string  `json:"kind"`
	Via     string  `json:"via"` // how the lookup learned of the node
	Why     string  `json:"why"`
	Error   string  `json:"error"`
}

// The lookup styles that can be traced.
const (
	byProcess = "process" // the server's own lookup, which uses gossip where it can
	byFingers = "fingers" // by finger tables, as in the paper
)

// find looks up a key's owner and records it in a, along with the lookup path if style is not empty.
func (d *Dashboard) find(ctx context.Context, client *rpc.Client, key []byte, style string, a *keyAnswer) (ring.View, error) {
	id, err := client.Place(ctx, key)
	if err != nil {
		return ring.View{}, err
	}
	var owner ring.View
	began := time.Now()
	t := &trace{Style: style, Hops: []hop{}}
	switch style {
	case "", byProcess:
		found, err := d.o.Lookup(ctx, id)
		if err != nil {
			return ring.View{}, err
		}
		owner = found.Owner
		for _, h := range found.Hops {
			t.add(id, owner, h, false, style)
		}
	case byFingers:
		found, err := client.Lookup(ctx, id, nil)
		if err != nil {
			return ring.View{}, err
		}
		owner = found.Owner
		for _, h := range found.Hops {
			t.add(id, owner, node.Hop{Node: h.Node, Covered: h.Covered, Via: h.Via, RTT: h.RTT, Err: h.Err}, h.Settled, style)
		}
	default:
		return ring.View{}, invalid(`the parameter "trace" must be %s or %s, but is %q`, byProcess, byFingers, style)
	}
	a.ID, a.Owner, a.Arc = id.String(), ref{owner.Self.ID.String(), owner.Self.Addr}, arcOf(owner.Arc())
	if t.Elapsed = time.Since(began).Nanoseconds(); style != "" {
		a.Trace = t
	}
	return owner, nil
}

// tableOf names the table from which a hop was taken.
func tableOf(via ring.Via) string {
	switch via {
	case ring.ViaFinger:
		return "finger table"
	case ring.ViaSuccessor:
		return "successor list"
	case ring.ViaGossip:
		return "member list"
	}
	return "routing tables"
}

// add appends a hop, with the reason why the lookup took it.
func (t *trace) add(id ring.ID, owner ring.View, h node.Hop, settles bool, style string) {
	out := hop{Node: ref{h.Node.ID.String(), h.Node.Addr}, RTT: h.RTT.Nanoseconds(), Covered: h.Covered, Via: h.Via.String()}
	if h.Node.ID != id {
		out.Left = ring.Arc{After: h.Node.ID, Through: id}.Share()
	}
	var before *hop
	for i := range t.Hops {
		if t.Hops[i].Error == "" {
			before = &t.Hops[i]
		}
	}
	left := func(share float64) string { return fmt.Sprintf("%.3g%%", 100*share) }
	switch {
	case h.Err != nil:
		out.Kind, out.Error = "failed", h.Err.Error()
		out.Why = "This node did not respond, so the lookup routes around it."
	case h.Node == owner.Self && (settles || style != byFingers):
		out.Kind, out.Arc, out.Left = "owner", arcOf(owner.Arc()), 0
		out.Why = "This is the first node at or after the key. The node confirms that the key is in its range, so this node is the owner."
		if before == nil {
			out.Why = "The server already knows the first node after the key, so it asks that node directly. The node confirms that it owns the key."
		}
	case settles:
		out.Kind = "successor"
		out.Why = "This node was expected to own the key, but it reports that another node now lies between the key and itself."
	case h.Via == ring.ViaStart:
		out.Kind = "start"
		out.Why = fmt.Sprintf("The lookup starts at whichever of this server's virtual nodes most closely precedes the key. The distance to the key is %s of the ring.", left(out.Left))
	case before == nil:
		out.Kind = "start"
		out.Why = fmt.Sprintf("This is the best first hop in this server's %s. The distance to the key is %s of the ring.", tableOf(h.Via), left(out.Left))
	default:
		out.Kind = "finger"
		out.Why = fmt.Sprintf("This is the best next hop in the previous node's %s. The distance to the key drops from %s to %s of the ring.",
			tableOf(h.Via), left(before.Left), left(out.Left))
	}
	if out.Covered && out.Kind != "owner" && out.Kind != "successor" {
		out.Why += " This node's successor list extends past the key, so the node knows the owner."
	}
	t.Hops = append(t.Hops, out)
}
