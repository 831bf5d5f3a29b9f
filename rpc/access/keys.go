package access

import (
	"crypto/hmac"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"
)

// Keys is what a process of a ring can do because it has the ring's secrets: of several the first is used, and all are
// accepted, so that one can take the place of another process by process.
type Keys struct {
	secrets     []Secret
	authorities []*authority
	pool        *x509.CertPool
	chain       [][]byte // the authorities, for those who know only the fingerprint of one
	replaced    time.Time
}

// NewKeys returns the keys of one secret or more.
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

// ReplacedAt has those who come with an older token told since when the ring has other secrets. Call it first.
func (k *Keys) ReplacedAt(t time.Time) { k.replaced = t }

// Secrets returns the secrets, the one that is used first.
func (k *Keys) Secrets() []Secret { return slices.Clone(k.secrets) }

// Names returns the names of the secrets.
func (k *Keys) Names() []string {
	names := make([]string, len(k.secrets))
	for i, s := range k.secrets {
		names[i] = s.Name()
	}
	return names
}

// Authorities returns the certificates by which clients that take no token for this, those of Redis for example, know
// the ring, as PEM.
func (k *Keys) Authorities() (text []byte) {
	for _, a := range k.authorities {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})...)
	}
	return text
}

// NewToken makes a token that ends after ttl, or never if that is 0.
func (k *Keys) NewToken(g Grant, now time.Time, ttl time.Duration) (Token, error) {
	return newToken(k.secrets[0], k.authorities[0], g, now, ttl)
}

// Verify reads a token that somebody shows. Errors: ErrDamaged, ErrOtherRing, ErrOver.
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
