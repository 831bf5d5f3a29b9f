// Package rpc is Chord's network layer. [Client] is the low-level Go client, [Server] handles RPCs from clients and
// other servers, and [Peers] sends the RPCs of a [node.Process] to other servers. Most applications should use package
// chord, which is built on Client.
//
// Errors keep their identity across the network: errors.Is matches the same sentinel errors for the caller as on the
// server. After a failed write, [MaybeApplied] reports whether the write may have taken effect.
//
// Most types here are aliases of types in internal packages, where their fields and methods are documented. Packages
// server and gate accept RPCs, client and peers send them, link and frames manage connections, self holds the server's
// identity, metrics counts traffic, and wire validates and converts messages.
package rpc
