package access

import (
	"crypto/hmac"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"
)

// Keys holds the cryptographic keys derived from a ring's secrets. Only the first secret is used to sign and encrypt,
// but any of the secrets can verify and decrypt. An operator can therefore roll out a new secret one server at a time.
type Keys struct {
	secrets     []Secret
	authorities []*authority
	pool        *x509.CertPool
	chain       [][]byte // the authorities, for those who know only the fingerprint of one
	replaced    time.Time
}

// NewKeys derives the cryptographic keys from one or more secrets.
func NewKeys(secrets []Secret) *Keys {
	k := &Keys{secrets: slices.Clone(secrets), pool: x509.NewCertPool()}
	for _, s := range secrets {
		a := authorityOf(s)
		k.authorities = append(k.authorities, a)
		k.pool.AddCert(a.cert)
	}
	// During a rotation, the active authority is sent only as signed by the others. OpenSSL ends its search at a
	// self-signed certificate, so a client that trusts only another authority would never get that far.
	first, others := k.authorities[0], k.authorities[1:]
	if len(others) == 0 {
		k.chain = [][]byte{first.cert.Raw}
	}
	for _, a := range others {
		k.chain = append(k.chain, first.signedBy(a, "chord secret "+secrets[0].Name()).Raw, a.cert.Raw)
	}
	return k
}

// ReplacedAt records when the ring's secret was replaced. Error messages use this time to explain why an older token is
// rejected. Call ReplacedAt before any other method.
func (k *Keys) ReplacedAt(t time.Time) { k.replaced = t }

// Secrets returns the secrets, starting with the active one.
func (k *Keys) Secrets() []Secret { return slices.Clone(k.secrets) }

// Names returns the name of each secret. See [Secret.Name].
func (k *Keys) Names() []string {
	names := make([]string, len(k.secrets))
	for i, s := range k.secrets {
		names[i] = s.Name()
	}
	return names
}

// Authorities returns the ring's CA certificates in PEM format. Chord's own clients do not need them, because they
// verify a server with the CA fingerprint in their token. Other clients, such as Redis clients, need the CA
// certificates to verify a server.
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
		return Token{}, fmt.Errorf("%w, or was created before this ring's secret was replaced on %s; create a new token", ErrOtherRing, Moment(k.replaced))
	}
	return Token{}, ErrOtherRing
}
