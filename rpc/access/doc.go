// Package access implements authentication and authorization for an encrypted ring.
//
// All cryptographic keys are derived from one secret that the servers share. Each server uses the secret to derive the
// ring's certificate authority, sign its own certificates, verify client tokens and encrypt gossip. The ring therefore
// does not depend on an external service. Because a server issues its own certificates, it can rejoin after any length
// of downtime without being locked out by an expired certificate.
//
// A client program connects with a [Pass], which holds its credentials. To obtain one, call [Load], or call
// [ParseToken] and then [Token.Pass].
package access
