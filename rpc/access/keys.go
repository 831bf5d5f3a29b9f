package access

import (
	"crypto/hmac"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"
)

// Keys holds the key material derived from a ring's secrets. The first secret signs and encrypts, and all secrets are
// accepted, so a secret can be rotated one server at a time.
type Keys struct {
	secrets     []Secret
	authorities []*authority
	pool        *x509.CertPool
	chain       [][]byte // the authorities, for those who know only the fingerprint of one
	replaced    time.Time
}

// NewKeys derives the keys of one or more secrets.
func NewKeys(secrets []Secret) *Keys {
	k := &Keys{secrets: slices.Clone(secrets), pool: x509.NewCertPool()}
	for _, s := range secrets {
		a := authorityOf(s)
		k.authorities = append(k.authorities, a)
		k.pool.AddCert(a.cert)
	}
	first := k.authorities[0]
	for _, a := range k.authorities {
		if a != first {
			k.chain = append(k.chain, first.signedBy(a, "chord secret "+secrets[0].Name()).Raw)
		}
		k.chain = append(k.chain, a.cert.Raw)
	}
	return k
}

// ReplacedAt records when the ring's secret was replaced, so that errors can explain why an older token fails. Call it
// before any other method.
func (k *Keys) ReplacedAt(t time.Time) { k.replaced = t }

// Secrets returns the secrets, starting with the active one.
func (k *Keys) Secrets() []Secret { return slices.Clone(k.secrets) }

// Names returns the names of the secrets.
func (k *Keys) Names() []string {
	names := make([]string, len(k.secrets))
	for i, s := range k.secrets {
		names[i] = s.Name()
	}
	return names
}

// Authorities returns the CA certificates in PEM format, for clients that cannot verify a server from a token, such as
// Redis clients.
func (k *Keys) Authorities() (text []byte) {
	for _, a := range k.authorities {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})...)
	}
	return text
}

// NewToken creates a token that expires after ttl, or never if ttl is 0.
func (k *Keys) NewToken(g Grant, now time.Time, ttl time.Duration) (Token, error) {
	return newToken(k.secrets[0], k.authorities[0], g, now, ttl)
}

// Verify parses a token and checks its signature and expiry. The error wraps ErrDamaged, ErrOtherRing or ErrOver.
func (k *Keys) Verify(text string, now time.Time) (Token, error) {
	t, b, err := parseToken(text)
	if err != nil {
		return Token{}, err
	}
	for i, a := range k.authorities {
		if t.Ring != a.fingerprint() {
			continue
		}
		signed := len(b) - macSize
		if !hmac.Equal(b[signed:], macOf(k.secrets[i], b[:signed])) {
			return Token{}, fmt.Errorf("%w: it was modified", ErrDamaged)
		}
		return t, t.over(now)
	}
	if !k.replaced.IsZero() {
		return Token{}, fmt.Errorf("%w, or predates this ring's secret, which was replaced on %s: create a new token", ErrOtherRing, Moment(k.replaced))
	}
	return Token{}, ErrOtherRing
}
