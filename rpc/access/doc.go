// Package access implements authentication and authorization for an encrypted ring. Everything derives from one shared
// secret. Each server uses the secret to derive the ring's certificate authority, sign its own certificates, verify
// client tokens and encrypt gossip. No external service is involved, so none can be unreachable, and a server's
// credentials cannot expire while its machine is off.
//
// A client program needs only [Load] or [ParseToken] to obtain a [Pass].
package access
