// Package access implements authentication and authorization for an encrypted ring.
//
// All keys are derived from one shared secret. Each server uses the secret to derive the ring's certificate authority,
// sign its own certificates, verify client tokens and encrypt gossip. The ring therefore does not depend on an external
// service. Because a server issues its own certificates, its credentials cannot expire while its machine is off.
//
// A client program needs only [Load] or [ParseToken] to obtain a [Pass].
package access
