// Package gate admits connections to a server and identifies callers. In an encrypted ring it authenticates them by
// certificate or token (port.go, session.go) and authorizes each method (rights.go). In a plaintext ring it trusts what
// callers claim. It limits the number of clients while keeping capacity for servers and operators (limiter.go).
//
// Start reading at [Gate]. An RPC passes port.tap before its message is read.
package gate
