// Package gate admits connections to a server and identifies callers. In an encrypted ring, it authenticates each
// caller by certificate or token, and authorizes each method. In a plaintext ring, it trusts what callers claim.
//
// # Invariants
//
//   - In an encrypted ring, an RPC is authorized from its headers, before its message is read. A caller without a valid
//     token therefore cannot make the server buffer or decode a message.
//   - A method that is not listed in rights is denied to everyone, so a new method is never open by accident.
//   - In an encrypted ring, a server may act only for its own virtual nodes and their ballots.
//   - Connections from servers do not count toward the limit on clients, so a full server stays reachable for the rest
//     of the ring.
//
// # Files
//
// Start reading at [Gate] in gate.go, and then at port.tap in session.go.
//
//   - port.go performs the TLS handshake, and plain.go tells plaintext clients that TLS is required.
//   - session.go authenticates RPCs, rights.go authorizes methods and keys, and audit.go logs them.
//   - limiter.go limits the number of clients, while keeping capacity for servers and operators.
package gate
