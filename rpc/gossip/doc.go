// Package gossip tells a server which other servers in its cluster are alive. It wraps hashicorp/memberlist, which
// implements SWIM with the Lifeguard extensions: each server probes random members, and membership changes spread by
// gossip.
//
// Each server is one member, named by its server ID and described by metadata ([Member]). The cluster ID is
// memberlist's label. The [Listener] refuses packets and streams from other clusters, and reports the mismatch on both
// sides.
//
// Gossip is only a hint: a member does not prove its identity, and a live server can be reported as dead. Package node
// verifies a report before acting on it. This package knows nothing about the ring or about seed discovery.
package gossip
