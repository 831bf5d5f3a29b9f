package access

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"testing"
	"time"
	"unsafe"
)

// During a rotation, a client that trusts either authority can connect, even if it tries only one path through the
// chain, as OpenSSL does.
func TestChainDuringRotation(t *testing.T) {
	server := NewCertificates(NewKeys([]Secret{two, one}), CertificateOptions{Ring: func() string { return "" }, Now: at(start)}).Server()
	for _, trusted := range []Secret{one, two} {
		_, state, err := handshake(t, server, &tls.Config{RootCAs: NewKeys([]Secret{trusted}).pool, ServerName: RingName, Time: at(start)})
		if err != nil {
			t.Fatal(err)
		}
		chain := state.PeerCertificates
		for cert := chain[0]; cert.CheckSignatureFrom(authorityOf(trusted).cert) != nil; {
			i := slices.IndexFunc(chain, func(issuer *x509.Certificate) bool { return cert.CheckSignatureFrom(issuer) == nil })
			if i < 0 || chain[i] == cert {
				t.Fatalf("the first path ends at %v, but the client trusts %s", cert.Subject, trusted.Name())
			}
			cert = chain[i]
		}
		if _, _, err := handshake(t, server, Trust(trusted.Fingerprint(), at(start))); err != nil {
			t.Errorf("with a token of %s: %v", trusted.Name(), err)
		}
	}
}

// setClock returns what time.Now returns after the wall clock has been moved: the monotonic reading is unchanged.
// Package time has no function that creates such a value.
func setClock(t *testing.T, now time.Time, step time.Duration) time.Time {
	t.Helper()
	type readings struct{ _, monotonic int64 }
	set := now.Add(step)
	(*readings)(unsafe.Pointer(&set)).monotonic -= int64(step)
	if set.Sub(now) != 0 || set.Round(0).Sub(now) != step {
		t.Fatal("the layout of time.Time has changed")
	}
	return set
}

func TestCertificateFollowsWallClock(t *testing.T) {
	now := time.Now()
	c := NewCertificates(NewKeys([]Secret{one}), CertificateOptions{Ring: func() string { return "" }, Now: func() time.Time { return now }})
	for _, days := range []time.Duration{0, 8, -10} {
		now = setClock(t, now, days*24*time.Hour)
		if _, _, err := handshake(t, c.Server(), Trust(one.Fingerprint(), at(now))); err != nil {
			t.Errorf("after a step of %d days: %v", days, err)
		}
	}
}
