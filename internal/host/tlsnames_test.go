package host

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

// TestTLSNames checks that a client that verifies host names accepts exactly the configured ones.
func TestTLSNames(t *testing.T) { memnet.Bubble(t, testTLSNames) }

func testTLSNames(t *testing.T) {
	p, _ := startAllDoors(t, func(cfg *Config) {
		cfg.TLS, cfg.TLSNames = TLSOn, []string{"redis.example.com", "*.ring.example.com", "192.0.2.7", "2001:db8::7"}
	})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(p.encryption.keys.Authorities())
	for name, want := range map[string]bool{
		"redis.example.com": true, "one.ring.example.com": true, "192.0.2.7": true, "2001:db8::7": true, "localhost": true,
		"example.com": false, "192.0.2.8": false,
	} {
		raw, err := network.Dial(t.Context(), "tcp", p.listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		conn := tls.Client(raw, &tls.Config{RootCAs: roots, ServerName: name, NextProtos: []string{"h2"}})
		err = conn.Handshake()
		conn.Close()
		if got := err == nil; got != want {
			t.Errorf("%s: got accepted %v (%v), want %v", name, got, err, want)
		}
	}
}

func TestInvalidTLSNames(t *testing.T) {
	for _, name := range []string{"", "*", "a.*.com", "redis:6379", "redis://a", "two words", "münchen.example", "redis.example.com."} {
		cfg := DefaultConfig()
		cfg.TLSNames = []string{name}
		if err := cfg.Validate(); err == nil || !strings.HasPrefix(err.Error(), "tls-names must list") {
			t.Errorf("%q: got %v, want an error about tls-names", name, err)
		}
	}
}
