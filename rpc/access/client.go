package access

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// RingOf returns the ring name in a server's certificate, or "" if there is none.
func RingOf(cert *x509.Certificate) string {
	for _, o := range cert.Subject.Organization {
		if name, ok := strings.CutPrefix(o, "chord ring "); ok {
			return name
		}
	}
	return ""
}

// These errors mean that the server is not a member of the ring that the client expects, or cannot prove its
// membership. When one of them is returned, the client has sent only the start of a TLS handshake, and no token or
// data.
var (
	// ErrStranger means that the client could not verify the server's identity: the server is not a member of the ring
	// that the client expects. Check the address and the token. [ErrPlaintext] and [OtherRingError] both match
	// ErrStranger.
	ErrStranger = errors.New("the server does not belong to this ring")
	// ErrPlaintext means that the server does not use TLS. It matches ErrStranger.
	ErrPlaintext error = plaintextError{}
)

type plaintextError struct{}

func (plaintextError) Error() string { return "the server does not use TLS" }
func (plaintextError) Unwrap() error { return ErrStranger }

// OtherRingError means that the client's token was not issued by the server's ring, or that the ring's secret was
// replaced after the token was issued. The error matches [ErrStranger].
type OtherRingError struct {
	Ring     string    // name of the server's ring; empty if unknown
	Replaced time.Time // when that ring's secret was last replaced; zero if never
}

func (e *OtherRingError) Error() string {
	text := "the server belongs to another ring"
	if e.Ring != "" {
		text = "the server belongs to ring " + e.Ring
	}
	if !e.Replaced.IsZero() {
		text += ", whose secret was replaced on " + Moment(e.Replaced)
	}
	return text
}

// Unwrap returns ErrStranger.
func (*OtherRingError) Unwrap() error { return ErrStranger }

// Moment formats a time for use in a message, such as "2006-01-02 at 15:04:05 UTC".
func Moment(t time.Time) string { return t.UTC().Format("2006-01-02 at 15:04:05 UTC") }

// replacedUnit begins the unit by which certificates say when the ring's secret was replaced, in seconds since 1970.
const replacedUnit = "secret since "

func replacedOf(cert *x509.Certificate) time.Time {
	for _, unit := range cert.Subject.OrganizationalUnit {
		if digits, ok := strings.CutPrefix(unit, replacedUnit); ok {
			if n, err := strconv.ParseUint(digits, 10, 32); err == nil {
				return time.Unix(int64(n), 0)
			}
		}
	}
	return time.Time{}
}

// TLS returns the TLS configuration for a client that holds the token.
func (t *Token) TLS(protocols ...string) *tls.Config { return Trust(t.Ring, time.Now, protocols...) }

// Trust returns a client TLS configuration that trusts only the certificate authority with the given fingerprint.
func Trust(ring Fingerprint, now func() time.Time, protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: protocols, Time: now, DynamicRecordSizingDisabled: true,
		ServerName:         RingName,
		InsecureSkipVerify: true, // VerifyConnection does all of it: Go wants an authority, and there is only its fingerprint
		VerifyConnection:   func(cs tls.ConnectionState) error { return verify(&cs, ring, now()) },
	}
}

// verify checks that a server has a certificate that the ring's authority has signed. It is not enough that the
// authority is among the certificates: anybody can send it along.
func verify(cs *tls.ConnectionState, ring Fingerprint, now time.Time) error {
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	for _, cert := range cs.PeerCertificates[1:] {
		if cert.IsCA && fingerprintOf(cert) == ring {
			roots.AddCert(cert)
		} else {
			between.AddCert(cert)
		}
	}
	server := cs.PeerCertificates[0]
	_, err := server.Verify(x509.VerifyOptions{DNSName: RingName, Roots: roots, Intermediates: between, CurrentTime: now})
	var unknown x509.UnknownAuthorityError
	if errors.As(err, &unknown) {
		return fmt.Errorf("%w (%w)", &OtherRingError{Ring: RingOf(server), Replaced: replacedOf(server)}, err)
	}
	return err
}
