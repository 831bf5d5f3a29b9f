package access

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"time"
)

// authority is the certificate authority that a secret stands for. Every process that has the secret makes the same
// bytes of it.
type authority struct {
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

// authorityOf derives the authority of a secret.
func authorityOf(s Secret) *authority {
	for i := 0; ; i++ { // Bound: one number of 2^32 is no key
		key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), s.derive(fmt.Sprint("chord ca ", i)))
		if err != nil {
			continue
		}
		a := &authority{key: key}
		a.cert = a.signedBy(a, "chord secret "+s.Name())
		return a
	}
}

// signedBy returns a CA certificate for a's key. It is self-signed if by is a. Else the authority of another secret has
// signed it, so that processes that know only that secret trust a.
func (a *authority) signedBy(by *authority, name string) *x509.Certificate {
	own := hashOf(&a.key.PublicKey)
	serial := own
	if by != a {
		issuer := hashOf(&by.key.PublicKey)
		serial = sha256.Sum256(append(own[:], issuer[:]...))
	}
	template := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial[:16]),
		SubjectKeyId: own[:20], // left out, each version of Go would fill in its own
		Subject:      pkix.Name{CommonName: name},
		NotBefore:    time.Unix(0, 0), NotAfter: time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	parent := template
	if by != a {
		parent = by.cert
	}
	// Without randomness a signature is always the same.
	der, err := x509.CreateCertificate(nil, template, parent, a.key.Public(), by.key)
	if err == nil {
		template, err = x509.ParseCertificate(der)
	}
	if err != nil {
		panic(err) // nothing in it comes from outside
	}
	return template
}

// Fingerprint identifies a ring's certificate authority. It is the first half of the SHA-256 hash of the authority's
// public key.
type Fingerprint [16]byte

// Fingerprint returns the fingerprint of the certificate authority derived from the secret.
func (s Secret) Fingerprint() Fingerprint { return authorityOf(s).fingerprint() }

func (a *authority) fingerprint() Fingerprint { return fingerprintOf(a.cert) }

func fingerprintOf(cert *x509.Certificate) Fingerprint {
	h := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return Fingerprint(h[:16])
}

func hashOf(key *ecdsa.PublicKey) [32]byte {
	point, err := key.Bytes()
	if err != nil {
		panic(err) // only for keys that were put together by hand
	}
	return sha256.Sum256(point)
}
