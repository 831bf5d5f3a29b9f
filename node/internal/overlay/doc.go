// Package overlay implements the Chord protocol for a server's virtual nodes: joining, stabilization, finger tables,
// lookups, latency estimates and the gossip-fed routing table.
//
// It knows nothing about records or ballots. Start with Overlay and Node. Node.Join and Node.stabilize maintain the
// ring, and Walk.findSuccessor performs a lookup.
package overlay
