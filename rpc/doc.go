// Package rpc is Chord's network layer. [Client] is the low-level Go client, [Server] handles RPCs from clients and
// other servers, and [Peers] sends RPCs to other servers on behalf of the local server, a [node.Process]. Most
// applications should use package chord, which is built on Client.
//
// Errors keep their identity across the network: errors.Is matches the same sentinel errors for the caller as on the
// server. After a failed write, [MaybeApplied] reports whether the write may have taken effect.
//
// Most types here are aliases of types in internal packages, where their fields and methods are documented. Under
// rpc/internal, the packages "server" and "gate" accept RPCs, and "client" and "peers" send them. The packages "link"
// and "frames" manage connections. Package "self" holds the server's identity, "metrics" counts traffic, and "wire"
// validates and converts messages.
package rpc
