package access

import "crypto/tls"

// Pass holds the credentials for connecting to an encrypted ring. A server's Pass holds certificates. A client's or
// operator's Pass holds a token.
type Pass struct {
	connect func(protocols ...string) *tls.Config
	token   string
}

// Pass returns the server's credentials.
func (c *Certificates) Pass() *Pass { return &Pass{connect: c.Peer} }

// Pass returns the token as connection credentials. The credentials work only with the ring that issued the token.
func (t Token) Pass() *Pass { return &Pass{connect: t.TLS, token: t.text} }

// TLS returns the client TLS configuration for the given ALPN protocols.
func (p *Pass) TLS(protocols ...string) *tls.Config { return p.connect(protocols...) }

// Token returns the token to send with each RPC, or "" if the pass uses certificates.
func (p *Pass) Token() string { return p.token }
