// Package gossip tells a server which other servers in its cluster are alive. It wraps hashicorp/memberlist, which
// implements SWIM with the Lifeguard extensions: each server probes random members, and membership changes spread by
// gossip.
//
// Each server is one member, named by its server ID and described by metadata ([Member]). Every packet and stream
// carries the cluster ID, as its memberlist label. The [Listener] refuses traffic from other clusters, and both the
// sender and the receiver report the mismatch.
//
// Gossip is only a hint: a member does not prove its identity, and a live server can be reported as dead. Package node
// verifies a report before acting on it. This package knows nothing about the ring. It also does not discover the first
// members to contact; the caller supplies their addresses.
package gossip
